package session

import (
	"slices"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

func TestReconcileNeverReducesALimit(t *testing.T) {
	limited := func(d Desired, s int64) Desired { d.Start.MaxRuntimeS = s; return d }
	reported := func(s int64, phase wire.JobPhase) wire.ReportedJob {
		r := has(1, 10, phase)
		r.MaxRuntimeS = s
		return r
	}
	ending := reported(60, wire.PhaseRunning)
	ending.Killing = true
	running := want(1, 10, model.JobRunning)
	for _, tt := range []struct {
		name     string
		desired  Desired
		reported wire.ReportedJob
		want     int64 // 0: no order
	}{
		{"longer", limited(running, 120), reported(60, wire.PhaseRunning), 120},
		{"longer, still starting", limited(running, 120), reported(60, wire.PhaseStarting), 120},
		{"the same", limited(running, 60), reported(60, wire.PhaseRunning), 0},
		{"shorter: the table was reset", limited(running, 30), reported(60, wire.PhaseRunning), 0},
		{"no limit in the table", running, reported(60, wire.PhaseRunning), 0},
		{"not reported", limited(running, 120), reported(0, wire.PhaseRunning), 0},
		{"being ended", limited(running, 120), ending, 0},
		{"ended", limited(running, 120), reported(60, wire.PhaseEnded), 0},
		{"kill requested", killed(limited(running, 120), "x"), reported(60, wire.PhaseRunning), 0},
		{"an older lease", limited(want(1, 12, model.JobRunning), 120), reported(60, wire.PhaseRunning), 0},
		{"a newer lease", limited(want(1, 9, model.JobRunning), 120), reported(60, wire.PhaseRunning), 0},
	} {
		got := int64(0)
		for _, a := range Reconcile([]Desired{tt.desired}, []wire.ReportedJob{tt.reported}) {
			if a.Kind == ActExtend {
				got = a.MaxRuntimeS
			}
		}
		if got != tt.want {
			t.Errorf("%s: extend to %d, want %d", tt.name, got, tt.want)
		}
	}
}

// limitedHost returns a host that executes extensions, unless *deaf is true.
func limitedHost(deaf *bool) *host {
	h := newHost()
	h.obey = func(o wire.Order) wire.OrderAck {
		k := jobKey{o.Job, o.Lease}
		switch o.Kind {
		case wire.OrderStart:
			h.jobs[k] = wire.ReportedJob{Job: o.Job, Lease: o.Lease, Phase: wire.PhaseRunning, MaxRuntimeS: o.Start.MaxRuntimeS}
		case wire.OrderExtend:
			if j := h.jobs[k]; !*deaf {
				j.MaxRuntimeS = max(j.MaxRuntimeS, o.MaxRuntimeS)
				h.jobs[k] = j
			}
		}
		h.change()
		j := h.jobs[k]
		return wire.OrderAck{Job: &j}
	}
	return h
}

// extensions returns the limits of the extend orders, in order.
func (h *host) extensions() (out []int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, o := range h.orders {
		if o.Kind == wire.OrderExtend {
			out = append(out, o.MaxRuntimeS)
		}
	}
	return out
}

func TestAnExtensionIsOrderedUntilTheHostReportsIt(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1, c2 := w.node("c1"), w.node("c2")
		w.lead(c1, 5)
		deaf := false
		h := limitedHost(&deaf)
		d := want(1, 10, model.JobAssigned)
		d.Start.MaxRuntimeS = 60
		c1.want(d)
		w.agent("i1", h, "c1", "c2")
		within(t, 5*time.Second, "limit reported", func() bool { n := c1.contact().Reported; return len(n) == 1 && n[0].MaxRuntimeS == 60 })
		extend := func(n *node, limitS int64) {
			d.State, d.Start.MaxRuntimeS = model.JobRunning, limitS
			n.want(d)
		}
		extend(c1, 120)
		if took := within(t, 5*time.Second, "ordered", func() bool { return len(h.extensions()) == 1 }); took > 100*time.Millisecond {
			t.Errorf("took %v", took)
		}
		extend(c1, 180) // the previous order was sent just before
		if took := within(t, 5*time.Second, "ordered again", func() bool { return len(h.extensions()) == 2 }); took > 100*time.Millisecond {
			t.Errorf("took %v", took)
		}
		time.Sleep(time.Minute)
		if got := h.extensions(); !slices.Equal(got, []int64{120, 180}) {
			t.Errorf("orders %v: a reported limit must not be ordered again", got)
		}
		h.mu.Lock()
		deaf = true
		h.mu.Unlock()
		extend(c1, 240)
		time.Sleep(12 * time.Second)
		if got := h.extensions(); len(got) < 4 || len(got) > 6 {
			t.Errorf("orders %v while the host ignores them", got)
		}
		// The next leader sends the order again.
		extend(c2, 240)
		h.mu.Lock()
		deaf = false
		h.mu.Unlock()
		w.lead(c2, 6)
		within(t, 10*time.Second, "reported to the next leader", func() bool { n := c2.contact().Reported; return len(n) == 1 && n[0].MaxRuntimeS == 240 })
	})
}
