package fsm

import (
	"fmt"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestADeviceReturnsWithItsJobUnlessItsHostRequiresManualClears(t *testing.T) {
	contacts := map[string]func(j *model.Job, manual bool) any{
		"sweep": func(*model.Job, bool) any {
			return &command.Sweep{Contacts: []command.AgentContact{{Host: "box", Instance: "i1"}}}
		},
		"report": func(j *model.Job, _ bool) any {
			return &command.JobStart{JobRef: model.JobRef{Job: j.Number, Lease: j.Lease}, Host: "box", Instance: "i1"}
		},
		"restart of the agent": func(j *model.Job, manual bool) any {
			b := register("box", "i2", spec("gpu0", 0))
			b.RequireManualClear, b.Jobs = manual, []model.JobRef{{Job: j.Number, Lease: j.Lease}}
			return b
		},
	}
	for name, contact := range contacts {
		for _, c := range []struct {
			level           uint32
			manual, returns bool
			webhooks        int
		}{{featureLevel, false, true, 1}, {featureLevel, true, false, 0}, {2, false, true, 0}, {2, true, true, 0}} {
			t.Run(fmt.Sprintf("%s, level %d, manual %v", name, c.level, c.manual), func(t *testing.T) {
				l := beganAt(t, c.level)
				b := register("box", "i1", spec("gpu0", 0))
				b.RequireManualClear = c.manual
				l.ok(b)
				j := l.queued(pinned("box:gpu0"))
				l.ok(&command.JobStart{JobRef: model.JobRef{Job: j.Number, Lease: j.Lease}, Host: "box", Instance: "i1"})
				const ms = 6 * minuteMS
				l.advanceMS(ms)
				l.ok(&command.Sweep{EpochMS: ms, Silent: []command.AgentSilence{{Host: "box", Instance: "i1", SilenceMS: ms, DetachedMS: ms}}})
				webhooks := l.m.View().WebhookCount()

				l.ok(contact(j, c.manual))
				v := l.m.View()
				reported := slices.ContainsFunc(l.events, func(e command.Event) bool { return e.Kind == command.EventDeviceRecovered })
				busy := v.Device("box:gpu0").State == model.DeviceBusy
				if busy != c.returns || reported != (c.webhooks == 1) || v.WebhookCount()-webhooks != c.webhooks || v.Job(j.Number).State != model.JobRunning {
					t.Fatalf("busy %v, reported %v, %d webhooks, job %s", busy, reported, v.WebhookCount()-webhooks, v.Job(j.Number).State)
				}
				if c.returns {
					return
				}
				next := l.queued(pinned("box:gpu0"))
				l.ok(exited(j, v.Agent("box").Instance, 0))
				if v = l.m.View(); v.Job(j.Number).State != model.JobSucceeded || v.Device("box:gpu0").State != model.DeviceUnhealthy {
					t.Fatalf("after the job: %s, device %s", v.Job(j.Number).State, v.Device("box:gpu0").State)
				}
				l.ok(&command.DeviceClear{Device: "box:gpu0"})
				if state := l.m.View().Job(next.Number).State; state != model.JobAssigned {
					t.Errorf("after the clear, the next job is %s", state)
				}
			})
		}
	}
}
