package api

import (
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// exitWith starts a job on the host box, and reports that it exited with code 0. The rest of the
// report, such as resource usage, comes from o.
func (c *cluster) exitWith(number uint64, o model.Outcome) {
	c.t.Helper()
	c.start(number)
	o.JobRef, o.End, o.ExitCode, o.OutputKnown = c.ref(number), model.EndExited, new(int32), true
	c.must(&command.JobFinish{Host: "box", Instance: "agent-1", Outcome: o})
}

func TestAJobShowsTheConditionsOfItsGPUs(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitTrue)
		c.exitWith(1, model.Outcome{Used: &model.Resources{GPUs: &[]model.GPUConditions{{
			Name: "gpu0", MinMHz: 900, MaxMHz: 1410, SampledS: 60, ThrottledS: 9, PowerS: 5, HeatS: 4, HardwareS: 3,
			Outside: model.OutsideSeen, Outsider: "python (pid 7)",
		}}}})
		wantSame(t, fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/j-1", "").Job.Used.Conditions(), []wire.GPUConditions{{
			Name: "gpu0", MinClockMHz: 900, MaxClockMHz: 1410, UsedOutside: new(true), OutsideProcess: "python (pid 7)",
			Throttled: &wire.Throttled{Seconds: 9, SampledSeconds: 60, PowerSeconds: 5, HeatSeconds: 4, HardwareSeconds: 3},
		}})
	})
}

func TestEachResultShowsThatAJobWasCutShort(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		spec := model.JobSpec{Submitter: "ann", Pinned: "box:gpu0", Command: []string{"train"}, MaxRuntimeS: 60}
		c.must(&command.JobEnqueue{Jobs: slices.Repeat([]model.JobSpec{spec}, 2)})
		events := n.listen("")
		defer events.close()
		c.exitWith(1, model.Outcome{Warned: true})
		for path, want := range map[string]string{
			"/v1/jobs/j-1": `"cut_short":true`, "/v1/arrays/a-1": `"cut_short":1`, "/v1/arrays/a-1/members": `"cut_short":true`,
		} {
			if body := n.ask("GET", path, "", 200); !strings.Contains(body, want) {
				t.Errorf("%s lacks %s: %s", path, want, body)
			}
		}
		for events.lines.Scan() {
			if strings.Contains(events.lines.Text(), `"cut_short":true`) {
				return
			}
		}
		t.Error("no event has the mark")
	})
}
