package api

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestOmittedLabelUpdatesDoNotFillTheLog(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.allowBundles() // called only to enable newer cluster features
		c.request("d1", "root", &command.HostDrain{Host: "box"})
		for range 30 {
			c.must(&command.LabelsReplace{Host: "box", Instance: "agent-1", Source: model.Detected, Sets: []model.DeviceLabels{{Name: "gpu0"}}})
		}
		for query, want := range map[string]string{"labels=false": "host.drain", "transfers=false": "labels.replace", "": "labels.replace"} {
			page := decode[wire.RaftLog](t, c.nodes["c2"].ask("GET", "/v1/raft/log?n=1&"+query, "", 200))
			if len(page.Entries) != 1 || page.Entries[0].Kind != want {
				t.Errorf("%q: %+v, want %s", query, page.Entries, want)
			}
		}
	})
}
