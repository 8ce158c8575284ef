package volumestate

import (
	"slices"
	"sync"
	"testing"

	"rcd/model"
)

func openStore(t *testing.T, cluster, user string) *Store {
	t.Helper()
	s, err := Open(cluster, user)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestOldReferencesFollowEveryMove(t *testing.T) {
	var c Copies
	c.MoveTo([]string{"a"}, []string{"b"})
	c.MoveTo([]string{"b"}, []string{"c"})
	c.MoveTo([]string{"c"}, []string{"a"})
	c.MoveTo([]string{"a"}, []string{"a"})
	if c.Moves != 3 {
		t.Errorf("counted %d moves, want 3", c.Moves)
	}
	for named, want := range map[string]string{"a": "a", "b": "a", "c": "a", "unrelated": "unrelated"} {
		if got := c.Follow(model.Volume{Hosts: []string{named}}).Hosts; !slices.Equal(got, []string{want}) {
			t.Errorf("a reference to %s leads to %v, want %s", named, got, want)
		}
	}
}

func TestConcurrentUpdatesAreKeptApartByClusterAndUser(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	hosts := []string{"a", "b", "c", "d"}
	var updates sync.WaitGroup
	for _, host := range hosts {
		s := openStore(t, "lab", "ann")
		updates.Go(func() {
			if err := s.UpdateCopies(t.Context(), "data", func(c *Copies) { c.Hosts = append(c.Hosts, host) }); err != nil {
				t.Error(err)
			}
		})
	}
	updates.Wait()
	for key, want := range map[[2]string][]string{{"lab", "ann"}: hosts, {"lab", "bob"}: nil, {"home", "ann"}: nil} {
		c, err := openStore(t, key[0], key[1]).Copies("data")
		slices.Sort(c.Hosts)
		if err != nil || !slices.Equal(c.Hosts, want) {
			t.Errorf("%v: got %v and error %v, want %v", key, c.Hosts, err, want)
		}
	}
}
