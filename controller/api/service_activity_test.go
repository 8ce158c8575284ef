package api

import (
	"fmt"
	"testing"
	"time"

	"rcd/wire"
)

func TestAServiceShowsOnlyTheActivityOfItsNewestJob(t *testing.T) {
	withServices(t, func(t *testing.T, _ *cluster, n *node) {
		n.setService(clientToken, "qwen", "")
		last := &wire.ServiceUse{At: time.Now().UTC(), Caller: "bob", Path: "/v1"}
		for want, a := range map[string]ServiceActivity{
			"port||false": {Job: 1, Cause: "port"},
			"|503|true":   {Job: 1, Cause: "503", FailingMS: 60_000, LastRequest: last},
			"||false":     {Job: 2, Cause: "503", FailingMS: 60_000, LastRequest: last},
		} {
			n.activity = map[string]ServiceActivity{"qwen": a}
			s := n.shownService()
			wantSame(t, fmt.Sprintf("%s|%s|%t", s.Loading, s.Unready, s.LastRequest != nil), want)
		}
	})
}
