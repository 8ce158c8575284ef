package fsm

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"rcd/model"
)

// TestCheckFindsWhatIsBroken corrupts the state in many ways, because a check that never fails is
// useless.
func TestCheckFindsWhatIsBroken(t *testing.T) {
	for _, c := range []struct {
		name     string
		breakIt  func(*View)
		contains string
	}{
		{"a row modified in place", func(v *View) { v.jobs.get(1).Note = "changed" }, "modified in place"},
		{"the digest", func(v *View) { v.digest.low++ }, "computed from the rows"},
		{"the meta row", func(v *View) { v.meta.LastJob++ }, "computed from the rows"},
		{"a state", func(v *View) { dropLast(&v.byState) }, "index 1 "},
		{"an ended job's age", func(v *View) { v.byEnd.clear() }, "index 2 "},
		{"a pinned job", func(v *View) { dropLast(&v.pinned) }, "index 6 "},
		{"a job with a selector", func(v *View) { dropLast(&v.bySelector) }, "index 7 "},
		{"a device's history", func(v *View) { dropLast(&v.byDevice) }, "index 8 "},
		{"a submitter's history", func(v *View) { dropLast(&v.bySubmitter) }, "index 9 "},
		{"a request's age", func(v *View) { dropLast(&v.requestAge) }, "index 10 "},
		{"queued bytes", func(v *View) { v.queuedBytes++ }, "the counters are"},
		{"finished bytes", func(v *View) { v.finishedBytes++ }, "the counters are"},
		{"a counter", func(v *View) { v.meta.LastJob = 1 }, "above its counter"},
		{"a lease gone", func(v *View) { last, _, _ := v.leases.tree.Max(); v.leases.tree.Delete(last) }, "does not hold lease"},
		{"a device gone", func(v *View) { v.devices.tree.Delete("box:gpu0") }, "names device box:gpu0"},
		{"an agent gone", func(v *View) { v.agents.tree.Delete("box") }, "has no agent"},
		{"a request under another key", func(v *View) {
			last, q, _ := v.requests.tree.Max()
			v.requests.tree.Delete(last)
			v.requests.tree.Set("zz", q)
		}, "another key"},
		{"a ready device beside a waiting job", func(v *View) {
			d := *v.devices.get("box:gpu0")
			v.leases.tree.Delete(d.Lease)
			d.State, d.Lease = model.DeviceReady, 0
			v.devices.tree.Set(d.ID, &cell[model.Device]{row: d})
		}, "could start on"},
		{"a ready device whose agent is silent", func(v *View) {
			a := *v.agents.get("free")
			a.Silent = true
			v.agents.tree.Set("free", &cell[model.Agent]{row: a})
		}, "is ready with"},
		{"two jobs with one lease", func(v *View) {
			j := *v.jobs.get(1)
			j.State = model.JobAssigned
			v.jobs.tree.Set(1, &cell[model.Job]{row: j})
		}, "does not hold lease"},
		{"a device under a lease of another", func(v *View) {
			d := *v.devices.get("free:g")
			d.State, d.Lease = model.DeviceBusy, 1
			v.devices.tree.Set(d.ID, &cell[model.Device]{row: d})
		}, "does not name it"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := busyBox(t)
			c.breakIt(l.m.work)
			err := l.m.Check()
			if !errors.Is(err, ErrInvariant) || !strings.Contains(err.Error(), c.contains) {
				t.Errorf("found %v, want %q", err, c.contains)
			}
		})
	}
}

// TestCheckFindsAMissingQueueKey: fair_turns decides which index contains the queue.
func TestCheckFindsAMissingQueueKey(t *testing.T) {
	for fairTurns, tc := range []struct {
		breakIt func(*View)
		want    string
	}{
		{func(v *View) { dropLast(&v.queue) }, "index 0 "},
		{func(v *View) { dropLast(&v.lines) }, "index 16 "},
	} {
		l := busyBox(t)
		l.ok(configured("fair_turns", int64(fairTurns)))
		tc.breakIt(l.m.work)
		if err := l.m.Check(); !errors.Is(err, ErrInvariant) || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("fair_turns=%d: found %v, want %q", fairTurns, err, tc.want)
		}
	}
}

func TestCheckFindsAnActiveJobInsideAJobInsideAHold(t *testing.T) {
	l := box(t)
	hold := l.running(l.queued(holdOf("box:gpu1", 600)))
	middle := l.running(l.ok(submit(inside(hold))).Jobs[0])
	inner := *l.running(l.ok(submit(inside(hold))).Jobs[0])
	inner.Hold = middle.Number
	l.m.work.jobs.tree.Set(inner.Number, &cell[model.Job]{row: inner})
	if err := l.m.Check(); !errors.Is(err, ErrInvariant) || !strings.Contains(err.Error(), "which runs inside") {
		t.Errorf("found %v", err)
	}
}

// TestEveryTableAndIndexIsListed: one that is missing in tables or indexes would be changed under the
// readers of a view, and missing in digests and snapshots.
func TestEveryTableAndIndexIsListed(t *testing.T) {
	v := emptyView()
	tables, indexes := 0, 0
	for _, field := range reflect.VisibleFields(reflect.TypeFor[View]()) {
		switch kind, _, _ := strings.Cut(field.Type.Name(), "["); kind {
		case "table":
			tables++
		case "index", "holdings", "tallies", "dependents":
			indexes++
		}
	}
	if tables != len(v.tables()) || indexes != len(v.indexes()) || tables == 0 || indexes == 0 {
		t.Errorf("View has %d tables and %d indexes, %d and %d are listed", tables, indexes, len(v.tables()), len(v.indexes()))
	}
}

func TestCheckEntryFindsAMissedPlacement(t *testing.T) {
	l := busyBox(t)
	l.check = false
	l.queued(pinned("box:gpu0"))
	d := *l.m.work.devices.get("box:gpu0")
	d.State, d.Lease = model.DeviceReady, 0
	l.m.sched.SetDeviceState(&d) // and no pass
	if err := l.m.CheckEntry(); err == nil || !strings.Contains(err.Error(), "could start on [box:gpu0]") {
		t.Errorf("found %v", err)
	}
}

func dropLast[K key[K]](x *index[K]) {
	last, _ := x.tree.GetAt(x.len() - 1)
	x.drop(last)
}
