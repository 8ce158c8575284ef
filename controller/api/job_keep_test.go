package api

import (
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

func TestKeptDevicesAreShownFromTheFailureToTheTakeover(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		job := func(id string) wire.Job { return fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/"+id, "").Job }
		n.submit(ofAnn(`"device_id":"box:gpu1","command":["train"],"max_runtime_seconds":3600,"keep_seconds":900`))
		c.start(1)
		c.finish(1, model.EndExited, 1, "")
		failed, hold := job("j-1"), job("j-2")
		if failed.KeepSeconds != 900 || failed.KeptBy != "j-2" || hold.HeldAfter != "j-1" || hold.EndBy == nil {
			t.Fatalf("%+v, %+v", failed, hold)
		}
		if why := n.ask("GET", "/v1/why/j-2", "", 200); strings.Contains(why, "submitted j-2") || !strings.Contains(why, "keeps the devices of j-1") {
			t.Errorf("the origin of the hold: %s", why)
		}

		fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs/j-1/again", `{"submitter":"ann@box"}`)
		if next := job("j-3"); next.TakesOver != "j-2" || next.EndBy == nil || !next.EndBy.Equal(*hold.EndBy) {
			t.Errorf("%+v, want the end %s", next, hold.EndBy)
		}

		n.submit(ofAnn(`"device_id":"box:gpu0","command":["train"],"max_runtime_seconds":5,"keep_seconds":900`))
		c.start(4)
		c.finish(4, model.EndExited, 1, "")
		if short := job("j-4"); short.KeptBy != "" || short.NotKept == "" {
			t.Errorf("devices are kept beyond the time limit: %+v", short)
		}
	})
}
