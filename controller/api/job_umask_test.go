package api

import (
	"net/http"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestTheUmaskHeaderReachesEveryKindOfSubmission(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		want := func(what, id string, umask model.Umask) {
			t.Helper()
			number, _ := model.ParseJobID(id)
			if got := c.job(number).Umask; got != umask {
				t.Errorf("%s has the umask %q, want %q", what, got, umask)
			}
		}
		raise := func(level uint32) {
			c.must(&command.MemberPut{ID: "c1", Supports: level})
			c.must(&command.FeatureRaise{Level: level})
		}
		private := []string{wire.HeaderUmask, "077"}
		serve := func() string {
			body := serviceWith(ofAnn(`"device_id":"box:gpu1","command":["serve"]`))
			return fetchAs[wire.Service](n, clientToken, "PUT", qwenPath, body, private...).Job
		}
		again := func(id string, headers ...string) string {
			number, _ := model.ParseJobID(id)
			owner := `{"submitter":"` + c.job(number).Submitter + `"}`
			return fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs/"+id+"/again", owner, headers...).ID
		}

		raise(command.LevelUmask - 1)
		want("a job below the feature level", n.submit(submitTrue, private...).ID, "")
		want("a service below the feature level", serve(), "")

		raise(command.LevelUmask)
		first := n.submit(submitTrue, private...).ID
		want("a job", first, "077")
		want("a job without the header", n.submit(submitTrue).ID, "")
		want("a job repeated without the header", again(first), "077")
		last := again(first, wire.HeaderUmask, "002")
		want("a job repeated with the header", last, "002")
		number, _ := model.ParseJobID(last)
		n.submitArray(rangeOf(submitTrue, 2), private...)
		want("an array member", model.JobID(number+2), "077")
		want("a service", serve(), "077")

		ubuntu := []string{wire.HeaderUmask, "002", wire.HeaderPrivateGroup, "1"}
		wantGroup := func(what, id string, private bool) {
			t.Helper()
			if number, _ := model.ParseJobID(id); c.job(number).PrivateGroup != private {
				t.Errorf("%s: PrivateGroup is not %t", what, private)
			}
		}
		wantGroup("a job below the feature level", n.submit(submitTrue, ubuntu...).ID, false)
		raise(command.LevelPrivateGroup)
		first = n.submit(submitTrue, ubuntu...).ID
		wantGroup("a job", first, true)
		wantGroup("a job repeated without a umask", again(first), true)
		wantGroup("a job repeated from a shared group", again(first, wire.HeaderUmask, "002"), false)

		for _, invalid := range []string{"77", "0077", "088", "+77", "u=rwx"} {
			if resp, raw := n.do("POST", "/v1/jobs", clientToken, submitTrue, wire.HeaderUmask, invalid); resp.StatusCode != http.StatusBadRequest {
				t.Errorf("the umask %q: status %d, want 400: %s", invalid, resp.StatusCode, raw)
			}
		}
	})
}
