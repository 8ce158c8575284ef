package api

import (
	"fmt"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// submitSetup returns the request body for a job with files and a setup script that has Windows
// line endings. fields holds additional JSON fields, each followed by a comma.
func submitSetup(fields string) string {
	return strings.Replace(submitBundle, "{", "{"+fields+`"setup":"make\r\nmake install\r\n",`, 1)
}

func withSetups(t *testing.T, f func(t *testing.T, c *cluster, n *node)) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelMerge})
		c.must(&command.FeatureRaise{Level: command.LevelMerge})
		f(t, c, n)
	})
}

func (c *cluster) failSetup(number uint64) {
	c.t.Helper()
	c.start(number)
	c.must(&command.JobFinish{Host: "box", Instance: "agent-1", Outcome: model.Outcome{JobRef: c.ref(number), ExitCode: new(int32(2)), SetupFailed: true}})
}

func TestAJobAndAMemberShowThatTheirSetupHasFailed(t *testing.T) {
	withSetups(t, func(t *testing.T, c *cluster, n *node) {
		const message = "set-up failed with exit code 2"
		a := n.submitArray(rangeOf(submitSetup(`"rebuild":true,`), 2))
		c.failSetup(1)
		j := fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/j-1", "").Job
		wantSame(t, fmt.Sprintln(j.Setup, j.Rebuild, j.SetupFailed, j.Message), "make\nmake install true true "+message+"\n")
		m := n.members(a.ID, "").Members[0]
		wantSame(t, fmt.Sprint(m.SetupFailed, " ", m.Message), "true "+message)
	})
}

func TestAgainKeepsTheSetupButDoesNotRebuild(t *testing.T) {
	withSetups(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitSetup(`"rebuild":true,`))
		for changes, want := range map[string]string{
			``:               `"make\nmake install" false`,
			`"rebuild":true`: `"make\nmake install" true`,
			`"setup":"true"`: `"true" false`,
			`"setup":""`:     `"" false`,
		} {
			j := n.again("j-1", changes)
			wantSame(t, fmt.Sprintf("%q %t", j.Setup, j.Rebuild), want)
		}
		n.refuses(command.BadRequest, "POST", "/v1/jobs/j-1/again", clientToken, ofAnn(`"setup":"","rebuild":true`))
	})
}

func TestAServiceHasASetupButCannotRebuild(t *testing.T) {
	withSetups(t, func(t *testing.T, c *cluster, n *node) {
		n.refuses(command.BadRequest, "PUT", qwenPath, clientToken, serviceWith(submitSetup(`"rebuild":true,`)))
		s := fetchAs[wire.Service](n, clientToken, "PUT", qwenPath, serviceWith(submitSetup("")))
		wantSame(t, s.Setup, "make\nmake install")
		wantSame(t, c.job(1).Setup, s.Setup)
	})
}

func TestOthersSeeOnlyThatAJobHasASetup(t *testing.T) {
	withSetups(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitSetup(""))
		n.submit(submitTrue)
		for id, want := range map[string]string{"j-1": wire.PrivateSetup, "j-2": ""} {
			wantSame(t, fetchAs[wire.JobView](n, viewerToken, "GET", "/v1/jobs/"+id, "").Job.Setup, want)
		}
	})
}

func TestAnAdministratorRequeuesAJobWithoutSeeingOrLosingItsSetup(t *testing.T) {
	withSetups(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitSetup(""))
		c.start(1)
		wantSame(t, fetchAs[wire.Job](n, adminToken, "POST", "/v1/jobs/j-1/requeue", `{"submitter":"root"}`).Setup, wire.PrivateSetup)
		c.finish(1, model.EndKilled, 143, "")
		j := fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/j-1", "").Job
		wantSame(t, fmt.Sprintf("%d %q", j.Requeues, j.Setup), `1 "make\nmake install"`)
	})
}

func TestAServiceKeepsItsPrivateSetupWhenItIsChangedAndRestarted(t *testing.T) {
	withSetups(t, func(t *testing.T, c *cluster, n *node) {
		const setup = "make\nmake install"
		fetchAs[wire.Service](n, clientToken, "PUT", qwenPath, serviceWith(submitSetup("")))
		c.start(1)
		wantSame(t, fetchAs[wire.Service](n, clientToken, "POST", qwenPath+"/change", ofAnn(`"share":["bob"]`)).Setup, setup)
		wantSame(t, fetchAs[wire.Service](n, adminToken, "POST", qwenPath+"/stop", `{"submitter":"root"}`).Setup, wire.PrivateSetup)
		c.finish(1, model.EndKilled, 143, "")
		s := fetchAs[wire.Service](n, clientToken, "POST", qwenPath+"/start", `{"submitter":"ann@box"}`)
		wantSame(t, s.Job, "j-2")
		wantSame(t, c.job(2).Setup, setup)
	})
}

func TestExplainKnowsThatASetupNeedsAnUpgradedHost(t *testing.T) {
	withSetups(t, func(t *testing.T, c *cluster, n *node) {
		c.protocol = model.ProtocolSetup - 1
		c.register()
		for query, want := range map[string]bool{"": false, "&setup=true": true} {
			raw := n.wants(200, "GET", "/v1/explain?selector=rcd_protocol"+query, clientToken, "")
			wantSame(t, strings.Contains(raw, "run setup commands"), want)
		}
	})
}

func TestExplainPromisesNoStartForASetupThatTheClusterRefuses(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		n.refuses(command.FeatureRefused, "GET", "/v1/explain?selector=rcd_protocol&setup=true", clientToken, "")
	})
}
