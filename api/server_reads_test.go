package api

import (
	"context"
)

// occupy takes the only slot of some classes for another user, until the returned function is called.
func (n *node) occupy(classes ...readClass) (release func()) {
	var releases []func(int64)
	for _, class := range classes {
		turn := n.config.Reads.limiters[class].Request("occupant", "", "")
		if err := turn.Wait(context.Background()); err != nil {
			n.cluster.t.Fatalf("a slot is still in use: %v", err)
		}
		releases = append(releases, turn.Release)
	}
	return func() {
		for _, release := range releases {
			release(0)
		}
	}
}
