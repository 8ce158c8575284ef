package api

import (
	"net/http"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestDescribeShowsBothDeviceAndHostNotes(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.must(&command.SheetPut{Host: "box", Instance: "agent-1", Sheets: []model.SheetText{{Body: "all"}, {Name: "gpu1", Body: "mine"}}})
		for id, want := range map[string][2]string{"box:gpu0": {"all", ""}, "box:gpu1": {"mine", "all"}} {
			_, raw := c.nodes["c2"].do("GET", "/v1/devices/"+id+"/describe", clientToken, "")
			if d := decode[wire.Describe](t, raw); [2]string{d.Sheet, d.HostSheet} != want {
				t.Errorf("%s: sheets %q and %q, want %q", id, d.Sheet, d.HostSheet, want)
			}
		}
	})
}

func TestDateOfAReadIsTheTimeOfTheCluster(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.advance(6 * time.Hour)
		for _, path := range []string{"/v1/jobs", "/v1/state", "/v1/hosts", "/v1/status"} {
			resp, _ := c.nodes["c2"].do("GET", path, clientToken, "")
			if got, want := resp.Header.Get("Date"), c.now.UTC().Format(http.TimeFormat); got != want || resp.Header.Get(wire.HeaderIndex) == "" {
				t.Errorf("%s: date %q, want %q; index %q", path, got, want, resp.Header.Get(wire.HeaderIndex))
			}
		}
	})
}
