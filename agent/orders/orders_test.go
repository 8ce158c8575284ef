package orders

import (
	"testing"

	"rcd/agent/state"
	"rcd/model"
	"rcd/wire"
)

// Job 7 of lease 5 is ordered to a host with one device.
func TestDecisions(t *testing.T) {
	begun := func(lease uint64) func(*wire.Order, *Host) {
		return func(_ *wire.Order, h *Host) { h.Fence = h.Fence.Raised([]string{"gpu0"}, state.Claim{Lease: lease}) }
	}
	other := func(lease uint64) func(*wire.Order, *Host) {
		return func(_ *wire.Order, h *Host) {
			h.Others = append(h.Others, Job{JobRef: model.JobRef{Job: 5, Lease: lease}, Devices: []string{"gpu0"}})
		}
	}
	known := func(limitS int64) func(*wire.Order, *Host) {
		return func(_ *wire.Order, h *Host) { h.Job = &Job{LimitS: limitS} }
	}
	ended := func(_ *wire.Order, h *Host) { h.Job.Ended = true }
	inside := func(holds ...Job) func(*wire.Order, *Host) {
		return func(o *wire.Order, h *Host) {
			o.Start.Hold = 6
			for _, hold := range holds {
				hold.JobRef = model.JobRef{Job: 6, Lease: 5}
				h.Others = append(h.Others, hold)
			}
		}
	}
	beside := func(ordered, running string, ended bool) func(*wire.Order, *Host) {
		return func(o *wire.Order, h *Host) {
			o.Start.Devices, h.Devices = []string{"box:" + ordered}, []string{ordered}
			h.Others = []Job{{JobRef: model.JobRef{Job: 5, Lease: 4}, Devices: []string{running}, Ended: ended}}
		}
	}
	copying := func(o *wire.Order, _ *Host) {
		o.Start.Kind, o.Start.Pinned, o.Start.Devices = model.KindCopy, "box:gpu0", nil
	}
	bare := func(o *wire.Order, _ *Host) { o.Start = nil }
	type changes []func(*wire.Order, *Host)
	for _, tt := range []struct {
		name    string
		kind    wire.OrderKind
		changes changes
		want    Action
		code    string
	}{
		{"new job", wire.OrderStart, nil, Start, ""},
		{"after an earlier lease", wire.OrderStart, changes{begun(4), other(4)}, Start, ""},
		{"lease that has begun", wire.OrderStart, changes{begun(5)}, RecordLost, ""},
		{"earlier than what has begun", wire.OrderStart, changes{begun(6)}, Reject, wire.OrderStaleLease},
		{"earlier than what is accepted", wire.OrderStart, changes{other(6)}, Reject, wire.OrderBusy},
		{"repeated start", wire.OrderStart, changes{begun(5), known(0)}, Report, ""},
		{"without a specification", wire.OrderStart, changes{bare}, Reject, wire.OrderFailed},
		{"device that is not declared", wire.OrderStart, changes{func(_ *wire.Order, h *Host) { h.Devices = nil }}, RecordNoDevice, ""},
		{"lost record on a device that is not declared", wire.OrderStart, changes{begun(5), func(_ *wire.Order, h *Host) { h.Devices = nil }}, RecordLost, ""},
		{"device of another host", wire.OrderStart, changes{func(_ *wire.Order, h *Host) { h.Name = "other" }}, RecordNoDevice, ""},

		{"part beside another part", wire.OrderStart, changes{beside("gpu0-1of2", "gpu0-2of2", false)}, Start, ""},
		{"part beside another GPU", wire.OrderStart, changes{beside("gpu0-1of2", "gpu1", false)}, Start, ""},
		{"part of a leased GPU", wire.OrderStart, changes{beside("gpu0-1of2", "gpu0", false)}, Reject, wire.OrderBusy},
		{"GPU with a leased part", wire.OrderStart, changes{beside("gpu0", "gpu0-1of2", false)}, Reject, wire.OrderBusy},
		{"part beside another division", wire.OrderStart, changes{beside("gpu0-1of2", "gpu0-4of4", false)}, Reject, wire.OrderBusy},
		{"part after another division", wire.OrderStart, changes{beside("gpu0-1of2", "gpu0-4of4", true)}, Start, ""},

		{"copy beside a later job", wire.OrderStart, changes{begun(6), other(6), copying}, Start, ""},
		{"copy for a device that is not declared", wire.OrderStart, changes{copying, func(_ *wire.Order, h *Host) { h.Devices = nil }}, RecordNoDevice, ""},
		{"job without a device", wire.OrderStart, changes{copying, func(o *wire.Order, _ *Host) { o.Start.Kind = model.KindJob }}, Reject, wire.OrderFailed},

		{"beside a job of the same lease", wire.OrderStart, changes{other(5)}, Reject, wire.OrderBusy},
		{"inside a hold", wire.OrderStart, changes{begun(5), inside(Job{Devices: []string{"gpu0"}})}, Start, ""},
		{"inside a hold with more devices", wire.OrderStart, changes{begun(5), inside(Job{Devices: []string{"gpu0", "gpu1"}})}, Start, ""},
		{"inside a hold that has not arrived", wire.OrderStart, changes{begun(4), inside()}, Reject, wire.OrderBusy},
		{"inside a hold that is gone", wire.OrderStart, changes{begun(5), inside()}, RecordKilled, ""},
		{"inside a hold that ends", wire.OrderStart, changes{begun(5), inside(Job{Ending: true})}, RecordKilled, ""},
		{"inside a hold on another device", wire.OrderStart, changes{begun(5), inside(Job{Devices: []string{"gpu1"}})}, Reject, wire.OrderFailed},

		{"kill", wire.OrderKill, changes{bare, begun(5), known(0)}, Kill, ""},
		{"kill before the start", wire.OrderKill, nil, RecordKilled, ""},
		{"kill before the start, late", wire.OrderKill, changes{begun(6)}, Reject, wire.OrderStaleLease},
		{"kill of an unknown job", wire.OrderKill, changes{bare}, Reject, wire.OrderUnknownJob},
		{"longer limit", wire.OrderExtend, changes{bare, known(9)}, Extend, ""},
		{"shorter limit", wire.OrderExtend, changes{bare, known(11)}, Report, ""},
		{"longer limit after the end", wire.OrderExtend, changes{bare, known(9), ended}, Report, ""},
		{"limit for a job without one", wire.OrderExtend, changes{bare, known(0)}, Report, ""},
		{"report", wire.OrderReport, changes{bare, known(0)}, Report, ""},
		{"kind of a later version", 99, changes{known(0)}, Reject, wire.OrderFailed},
	} {
		t.Run(tt.name, func(t *testing.T) {
			ref := model.JobRef{Job: 7, Lease: 5}
			o := wire.Order{Kind: tt.kind, Job: 7, Lease: 5, MaxRuntimeS: 10, Start: &wire.StartJob{JobRef: ref, Devices: []string{"box:gpu0"}}}
			host := Host{Name: "box", Devices: []string{"gpu0"}}
			for _, change := range tt.changes {
				change(&o, &host)
			}
			if d := Decide(o, host); d.Action != tt.want || d.Code != tt.code {
				t.Errorf("%+v, want action %d and code %q", d, tt.want, tt.code)
			}
		})
	}
}
