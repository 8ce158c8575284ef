package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"rcd/controller/api/eventlog"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestTheLogIsFilteredByOperation(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := withHardware(c)
		n.submit(submitLimited)
		n.submit(submitLimited)
		c.request("k1", "eve", &command.JobKill{Job: 1, By: "eve"})
		c.finish(1, model.EndExited, 0, "")
		c.start(2)
		// Restart the agent twice. The first restart loses j-2. After the second, the agent reports
		// that j-2 left no processes behind, so its device returns to service automatically.
		for _, proof := range []bool{false, true} {
			c.must(&command.AgentRegister{
				Host: "box", MachineID: "machine", BootID: "boot", Instance: fmt.Sprint("agent-", proof),
				Devices: []model.DeviceSpec{{Name: "gpu0"}}, Proof: model.Proof{SurvivorsChecked: proof},
			})
		}
		for query, want := range map[string][]string{
			"kind=enqueue":          {"job.enqueue", "job.enqueue"},
			"kind=allocate":         {"job.enqueue", "job.finish"},
			"kind=Schedule":         {"job.enqueue", "job.finish"},
			"kind=allocate&job=j-1": {"job.enqueue"},
			"kind=auto-recover":     {"agent.register"},
			"kind=decision":         {"job.kill"},
			"kind=effect&job=j-1":   {"job.enqueue", "job.finish"},
			"kind=sweep":            nil,
		} {
			var got []string
			for _, line := range n.logLines(query) {
				kind, _, _ := strings.Cut(line, "|")
				got = append(got, kind)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", query, got, want)
			}
		}
		refusal := n.ask("GET", "/v1/raft/log?kind=alocate", "", 400)
		for _, kind := range []string{"allocate", "job.kill", "backup.restore", "noop"} {
			if !strings.Contains(refusal, kind+",") {
				t.Errorf("%s does not list %s", refusal, kind)
			}
		}
	})
}

func TestAFileTransferIsShownOnItsHostNotOnADevice(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := withHardware(c)
		n.submit(submitLimited)
		c.must(&command.JobEnqueue{Jobs: []model.JobSpec{{Kind: model.KindCopy, Stdio: model.StdioPipe, Pinned: "box:gpu0", Submitter: "bob"}}})
		if why, text := n.reasons("j-2"); !strings.HasSuffix(text, "bob's job j-2 was assigned to box\n") || !strings.HasSuffix(why.State, " on box") {
			t.Errorf("%s\n%s", why.State, text)
		}
		c.request("cp", "bob", &command.JobEnqueue{Jobs: []model.JobSpec{c.job(2).JobSpec}})
		if changes := n.audits("").Changes; len(changes) != 2 || changes[0].JobKind != "job" || changes[1].JobKind != "copy" {
			t.Errorf("the audit has the wrong kinds of jobs: %+v", changes)
		}
		if _, text := n.reasons("box:gpu0"); strings.Contains(text, "bob") {
			t.Errorf("the history of the device contains the copy:\n%s", text)
		}
	})
}

func TestNoEffectHasAnEmptyReason(t *testing.T) {
	for _, level := range []int{1, 3} {
		inBubble(t, func(t *testing.T, c *cluster) {
			n := c.nodes["c2"]
			if level == 3 {
				withHardware(c)
			}
			n.submit(`{"submitter":"ann@box","device_id":"box:gpu1","command":["train"],"retries":1}`)
			c.start(1)
			c.must(&command.JobFinish{Host: "box", Instance: "agent-1", Outcome: model.Outcome{
				JobRef: c.ref(1), ExitCode: new(int32(1)), Origin: model.OriginDevice,
			}})
			_, text := n.reasons("j-1")
			if !strings.Contains(text, " ended: ") || strings.Contains(text, ": ;") || strings.Contains(text, ": \n") {
				t.Errorf("level %d:\n%s", level, text)
			}
		})
	}
}

func TestAnEventOfADeletedJobHasNoEmptyReason(t *testing.T) {
	for _, kind := range []command.EventKind{command.EventJobEnded, command.EventKillRequested} {
		if text := (&eventlog.Record{Kind: kind, Job: 1}).Sentence(); strings.Contains(text, ":") {
			t.Errorf("%q", text)
		}
	}
}

func TestALaterFailureOfARankIsMarked(t *testing.T) {
	for end, want := range map[model.EndKind]string{
		model.EndExited: "failed with exit code 1", model.EndSupervisorDied: "lost", model.EndIdle: "ended without output",
	} {
		inBubble(t, func(t *testing.T, c *cluster) {
			c.must(&command.AgentRegister{
				Host: "far", MachineID: "m", BootID: "b", Instance: "agent-1",
				Devices: []model.DeviceSpec{{Name: "gpu0", Declared: []model.KV{{Key: "rack", Value: "r4"}}}},
			})
			n := c.nodes["c2"]
			n.submit(`{"submitter":"ann@box","command":["true"],"selector":"rack","hosts":2}`)
			finish := func(job uint64, end model.EndKind) {
				outcome := model.Outcome{JobRef: c.ref(job), End: end, ExitCode: new(int32(1))}
				c.must(&command.JobFinish{Host: c.job(job).Host, Instance: "agent-1", Outcome: outcome})
			}
			finish(2, end)
			finish(1, model.EndExited) // j-1 fails at the same cluster time, but is reported after j-2
			if ranks := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-1", "", 200)).Ranks; !ranks[0].AfterOtherRank || ranks[1].AfterOtherRank {
				t.Errorf("%+v", ranks)
			}
			if why, _ := n.reasons("j-1"); !strings.Contains(why.State, "rank 1 (j-2) ended first: "+want) {
				t.Errorf("why: %s", why.State)
			}
		})
	}
}

func TestTheAuditHasOneSubmitForAnyDeviceWithoutGPUs(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		post := func(id, fields string, status int) {
			t.Helper()
			resp, raw := n.do("POST", "/v1/jobs", clientToken, `{"submitter":"ann@box","command":["true"],`+fields+`}`, wire.HeaderRequestID, id)
			if status == 0 {
				wantError(t, resp, raw, 400, string(command.NoMatchingDevice))
			} else if resp.StatusCode != status {
				t.Errorf("%s: %d %s", fields, resp.StatusCode, raw)
			}
		}
		post("gpu", `"selector":"vram"`, 201)
		c.finish(1, model.EndExited, 0, "")
		c.must(&command.DeviceRetire{Device: "box:gpu0"})
		// A retry of an accepted request must succeed, even though the cluster no longer has a GPU.
		post("gpu", `"selector":"vram"`, 201)
		for range 2 {
			post("plain", `"selector":"vram"`, 0)
			post("plain", `"selector":"!vram"`, 201)
		}
		post("named", `"selector":"vram","count":1`, 0)
		var got []string
		for _, change := range n.audits("").Changes {
			got = append(got, change.RequestID+" "+change.Decision)
		}
		if want := []string{"gpu accepted", "gpu repeated", "plain accepted", "plain repeated", "named no_matching_device"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
