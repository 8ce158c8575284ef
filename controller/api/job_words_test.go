package api

import (
	"strings"
	"testing"
	"testing/synctest"
)

func TestLookupByNumberOrNameSuggestsTheJobID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := slotCluster(t, 0).nodes["c2"]
		n.submit(`{"submitter":"ann","name":"train","selector":"vram","command":["true"]}`)
		for word, want := range map[string]bool{"1": true, "train": true, "2": false, "other": false} {
			if raw := n.ask("GET", "/v1/jobs/"+word, "", 404); strings.Contains(raw, "j-1") != want {
				t.Errorf("%s: %s; want j-1 in it: %v", word, raw, want)
			}
		}
	})
}
