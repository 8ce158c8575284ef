package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// withSavedJob runs f in a cluster whose hosts can send results to each other. The job j-1 is
// running, and has used rc save to store the test data firstResults on the controllers.
func withSavedJob(t *testing.T, f func(c *cluster, n *node)) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelServed})
		c.must(&command.FeatureRaise{Level: command.LevelServed})
		c.register()
		n.submit(submitResults)
		token := c.startWithToken(1)
		save := fetchAs[wire.Save](n, token, "POST", "/v1/jobs/j-1/save", "")
		n.storeResults(1, save.Request, firstResults)
		save = fetchAs[wire.Save](n, token, "POST", "/v1/jobs/j-1/save", "")
		n.report(1, save.Request, `"bundle":{"id":"`+idOf(firstResults)+`","files":1,"bytes":999},`+sizesWithRest)
		if s := fetchAs[wire.Save](n, token, "GET", fmt.Sprint("/v1/jobs/j-1/save?request=", save.Request), "").Stored; s == nil || s.RestBytes != 40 {
			t.Fatalf("the save does not tell what it has left out: %+v", s)
		}
		f(c, n)
	})
}

const sizesWithRest = `"sizes":{"files":1,"bytes":2,"rest_files":3,"rest_bytes":40}`

// shows checks that the owner's GET response for path contains each of texts.
func (n *node) shows(path string, texts ...string) {
	n.cluster.t.Helper()
	raw := n.wants(200, "GET", path, clientToken, "")
	for _, text := range texts {
		if !strings.Contains(raw, text) {
			n.cluster.t.Errorf("%s lacks %s: %s", path, text, raw)
		}
	}
}

func TestAHostReadsTheSavedVersionOnlyForAJobThatResumesIt(t *testing.T) {
	withSavedJob(t, func(c *cluster, n *node) {
		c.finish(1, model.EndExited, 0, "")
		n.storeResults(1, 0, secondResults)
		object := "/results/" + idOf(firstResults) + "/" + sampleSum.String() + "?of=j-1"
		n.shows("/v1/jobs/j-1/results?version=saved", idOf(firstResults))
		n.wants(200, "GET", "/v1/jobs/j-1"+object, clientToken, "")
		n.wants(403, "GET", "/v1/jobs/j-1"+object, otherToken, "")

		n.again("j-1", `"from":["j-1:planted/score"],"device_id":"box:gpu0"`)
		if layers := fetchAs[wire.Layers](n, "rc_box", "GET", "/v1/jobs/j-2/layers", "").Layers; fmt.Sprint(layers[0].Only) != "[planted/score]" {
			c.t.Errorf("the layers are not narrowed: %+v", layers)
		}
		n.wants(409, "GET", "/v1/jobs/j-2"+object, "rc_box", "")
		n.notAgain("j-1", ofAnn(`"resume_saved":true`), 400, wire.CodeBadRequest, "add resume")
		n.again("j-1", `"resume":true,"resume_saved":true`)
		n.wants(200, "GET", "/v1/jobs/j-3"+object, "rc_box", "")
	})
}

func TestFilesOutsideTheResultPathsAreShownUntilStored(t *testing.T) {
	withSavedJob(t, func(c *cluster, n *node) {
		c.must(&command.HostDrain{Host: "box"})
		n.wants(200, "POST", "/v1/jobs/j-1/requeue", clientToken, ofAnn(""))
		c.finish(1, model.EndExited, 0, "")
		stored := `"bundle":{"id":"` + idOf(firstResults) + `","files":1,"bytes":999},`
		n.report(1, 0, stored+sizesWithRest)
		n.shows("/v1/jobs/j-1", `"rest_uploading":true`, sizesWithRest)
		n.shows("/v1/hosts", `"uploading":["j-1"]`, `"draining"`)
		n.report(1, 0, `"part":1,"unsaved":"no_room"`)
		n.shows("/v1/jobs/j-1", `"rest_unsaved":"no_room"`, `"served":true`)
		n.shows("/v1/hosts/box/results", `"bytes":40,"only_rest":true,"needed":true`)
		n.report(1, 0, stored+`"part":1`)
		n.shows("/v1/jobs/j-1", `"rest":{`)
		n.shows("/v1/jobs/j-1/results?version=all", `"part":1`)
		n.shows("/v1/hosts/box/results", "[]")
	})
}

func TestTheWaitForServedResultsIsShownAndCanBeEnded(t *testing.T) {
	withSavedJob(t, func(c *cluster, n *node) {
		c.finish(1, model.EndExited, 0, "")
		n.report(1, 0, `"unsaved":"too_large",`+sizesWithRest)
		c.must(&command.AgentRegister{
			Host: "far", MachineID: "far", BootID: "boot", Instance: "agent-2", Protocol: wire.AgentProtocol,
			Devices: []model.DeviceSpec{{Name: "gpu0"}}, Proof: model.Proof{SurvivorsChecked: true},
		})
		n.again("j-1", `"resume":true,"device_id":"far:gpu0"`)
		n.wants(200, "GET", "/v1/jobs/j-2/layers", workerToken, "")
		n.shows("/v1/jobs/j-2", `"fetch_from":"box"`)
		n.shows("/v1/ps", `"fetch_from":"box"`)

		c.advance(10 * time.Minute)
		silence := command.AgentSilence{Host: "box", Instance: "agent-1", SilenceMS: 400_000, DetachedMS: 400_000}
		c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Silent: []command.AgentSilence{silence}})
		c.must(&command.JobFinish{Host: "far", Instance: "agent-2", Outcome: model.Outcome{
			JobRef: c.ref(2), End: model.EndStartFailed, Origin: model.OriginHost,
			FetchFault: &model.FetchFault{Job: 1, Lease: c.job(1).Work.Run.Lease, Cause: model.UnsavedHostAway},
		}})
		n.shows("/v1/jobs/j-2", `"unfetched":1`, `"away_since"`)
		n.shows("/v1/ps", `"away_since"`)
		n.shows("/v1/status", wire.ProblemResultsAway)
		n.wants(200, "POST", "/v1/jobs/j-2/change", clientToken, ofAnn(`"stop_waiting":true`))
		if j := c.job(2); j.Work.AwaySinceMS != 0 || j.NoResults {
			c.t.Errorf("it still waits, or stores no more: %+v", j.Work)
		}
	})
}
