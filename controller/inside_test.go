package controller

import (
	"testing"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/relay/session"
)

// leaseTable is a lease table with the host box and its devices gpu0 and gpu1.
type leaseTable struct {
	t       *testing.T
	machine *fsm.Machine
	stamp   time.Time
}

func newLeaseTable(t *testing.T) *leaseTable {
	w := &leaseTable{t: t, machine: fsm.New(fsm.Options{PanicOnInvariant: true}), stamp: time.Unix(1_000_000, 0)}
	w.apply(0, &command.EpochBegin{Node: "c1", WallMS: w.stamp.UnixMilli()})
	w.apply(0, &command.AgentRegister{Host: "box", MachineID: "m", BootID: "b", Instance: "i1", Devices: []model.DeviceSpec{{Name: "gpu0"}, {Name: "gpu1"}}})
	return w
}

// apply applies each command as an entry, the duration later after the last one.
func (w *leaseTable) apply(later time.Duration, bodies ...any) {
	w.t.Helper()
	w.stamp = w.stamp.Add(later)
	for _, body := range bodies {
		raw, err := command.Encode(command.Request{}, body)
		if err != nil {
			w.t.Fatal(err)
		}
		entry, err := command.EncodeEntry(1, w.stamp.UnixNano(), [][]byte{raw})
		if err != nil {
			w.t.Fatal(err)
		}
		if results, _, err := w.machine.Apply(w.machine.Index()+1, 1, entry); err != nil || results[0].Code != command.OK {
			w.t.Fatalf("%+v, %v", results, err)
		}
	}
}

// run places a job and starts it.
func (w *leaseTable) run(device string) model.JobRef {
	w.t.Helper()
	w.apply(0, &command.JobEnqueue{Jobs: []model.JobSpec{{Pinned: "box:" + device, Submitter: "ann", MaxRuntimeS: 3600, Command: []string{"true"}}}})
	view := w.machine.View()
	ref := model.JobRef{Job: view.LastJob(), Lease: view.Job(view.LastJob()).Lease}
	w.apply(0, &command.JobStart{JobRef: ref, Host: "box", Instance: "i1"})
	return ref
}

// holding returns a lease table in which ann holds gpu0, with one running and one assigned job
// inside the hold.
func holding(t *testing.T) (w *leaseTable, hold, runs, waits model.JobRef) {
	t.Helper()
	w = newLeaseTable(t)
	w.apply(0, &command.JobEnqueue{Jobs: []model.JobSpec{{Kind: model.KindHold, Pinned: "box:gpu0", Submitter: "ann", MaxRuntimeS: 3600, SessionS: 30}}})
	hold = model.JobRef{Job: 1, Lease: w.machine.View().Job(1).Lease}
	inside := model.JobSpec{Hold: 1, Submitter: "ann", Command: []string{"true"}}
	w.apply(0, &command.JobStart{JobRef: hold, Host: "box", Instance: "i1"}, &command.JobEnqueue{Jobs: []model.JobSpec{inside, inside}})
	runs, waits = model.JobRef{Job: 2, Lease: hold.Lease}, model.JobRef{Job: 3, Lease: hold.Lease}
	w.apply(0, &command.JobStart{JobRef: runs, Host: "box", Instance: "i1"})
	return w, hold, runs, waits
}

func TestAHostReceivesTheKillReasonOfJobsInsideAHold(t *testing.T) {
	w, hold, _, _ := holding(t)
	reasons := func() map[uint64]string {
		out := map[uint64]string{}
		for _, d := range desired(w) {
			if d.KillRequested {
				out[d.Job] = d.Kill.Reason
			}
			if d.Start.Devices[0] == "box:gpu0" && d.Job != hold.Job && d.Start.Hold != hold.Job {
				t.Errorf("the order of job %d names hold %d", d.Job, d.Start.Hold)
			}
		}
		return out
	}
	long := time.Hour.Milliseconds()
	w.apply(time.Hour, &command.Sweep{EpochMS: long, Sessions: []command.SessionSilence{{Job: hold.Job, SilenceMS: 31_000}}})
	want := "no contact with its client for 31s"
	if got := reasons(); len(got) != 3 || got[hold.Job] != want || got[2] != "hold j-1 ended" || got[3] != "hold j-1 ended" {
		t.Errorf("%v", got)
	}
	// Other jobs have the reason of the ancestor.
	job := w.run("gpu1")
	w.apply(0, &command.JobKill{Job: job.Job, By: "ann"})
	if got, ended := reasonOf(w, job.Job); !ended || got != "" {
		t.Errorf("%q", got)
	}
	w = newLeaseTable(t)
	drained := w.run("gpu0")
	w.apply(0, &command.HostDrain{Host: "box", DeadlineMS: new(int64)})
	if got, ended := reasonOf(w, drained.Job); !ended || got != "host drained" {
		t.Errorf("%q", got)
	}
}

func desired(w *leaseTable) []session.Desired {
	view := w.machine.View()
	all, _ := session.DesiredJobs(view, "box", view.Term(), 0)
	return all
}

func reasonOf(w *leaseTable, job uint64) (string, bool) {
	for _, d := range desired(w) {
		if d.Job == job {
			return d.Kill.Reason, d.KillRequested
		}
	}
	return "", false
}
