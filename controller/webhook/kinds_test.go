package webhook

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
)

// webhookTable is a lease table that returns the webhooks of each entry.
type webhookTable struct {
	t       *testing.T
	machine *fsm.Machine
	index   uint64
	stamp   time.Time
	last    uint64 // number of the last webhook
	term    uint64
}

func newWebhookTable(t *testing.T) *webhookTable {
	w := &webhookTable{
		t: t, machine: fsm.New(fsm.Options{PanicOnInvariant: true}), stamp: time.Unix(1_000_000, 0), term: 1,
	}
	w.apply(0, &command.EpochBegin{Node: "c1", WallMS: w.stamp.UnixMilli(), Webhooks: true})
	w.register("i1")
	return w
}

func (w *webhookTable) register(instance string) []string {
	devices := []model.DeviceSpec{{Name: "gpu0"}, {Name: "gpu1"}}
	if instance != "i1" {
		for i := range devices {
			devices[i].Begun = 1000
		}
	}
	return w.apply(0, &command.AgentRegister{
		Host: "box", MachineID: "m", BootID: "b", Instance: instance, Devices: devices,
		Proof: model.Proof{Isolated: instance == "proof"},
	})
}

// apply applies one entry, the duration later after the last one, and returns its webhooks, one line
// each.
func (w *webhookTable) apply(later time.Duration, bodies ...any) []string {
	w.t.Helper()
	var commands [][]byte
	for _, body := range bodies {
		raw, err := command.Encode(command.Request{}, body)
		if err != nil {
			w.t.Fatal(err)
		}
		commands = append(commands, raw)
	}
	w.index++
	w.stamp = w.stamp.Add(later)
	entry, err := command.EncodeEntry(w.term, w.stamp.UnixNano(), commands)
	if err != nil {
		w.t.Fatal(err)
	}
	results, _, err := w.machine.Apply(w.index, w.term, entry)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, r := range results {
		if r.Code != command.OK {
			w.t.Fatalf("%+v", r)
		}
	}
	var got []string
	for {
		row := w.machine.View().NextWebhook(w.last)
		if row == nil {
			return got
		}
		if row.Index != w.index {
			w.t.Errorf("the webhook of entry %d has the index %d", w.index, row.Index)
		}
		w.last = row.Number
		body := bodyOf(row, nil)
		got = append(got, strings.Join([]string{body.Event, body.Device, body.Job, body.Reason}, "|"))
	}
}
func (w *webhookTable) want(what string, got []string, want ...string) {
	w.t.Helper()
	if !slices.Equal(got, want) {
		w.t.Errorf("%s: got\n%q\nwant\n%q", what, got, want)
	}
}

// run places a job and starts it.
func (w *webhookTable) run(kind model.JobKind, device string) model.JobRef {
	w.t.Helper()
	spec := model.JobSpec{Kind: kind, Pinned: "box:" + device, Submitter: "ann", MaxRuntimeS: 3600}
	if kind != model.KindHold {
		spec.Command = []string{"true"}
	}
	w.want("a submit", w.apply(0, &command.JobEnqueue{Jobs: []model.JobSpec{spec}}))
	d := w.machine.View().Device("box:" + device)
	for _, l := range w.machine.View().LeasesOn("box") {
		if l.Number == d.Lease {
			ref := model.JobRef{Job: l.Jobs[0], Lease: l.Number}
			w.want("a start", w.apply(0, &command.JobStart{JobRef: ref, Host: "box", Instance: "i1"}))
			return ref
		}
	}
	w.t.Fatal("the job was not placed")
	return model.JobRef{}
}

func (w *webhookTable) finish(ref model.JobRef, end model.EndKind, reason string) []string {
	w.t.Helper()
	return w.apply(0, &command.JobFinish{Host: "box", Instance: "i1", Outcome: model.Outcome{JobRef: ref, End: end, Reason: reason}})
}

func fault(device, detail string) *command.DeviceFault {
	return &command.DeviceFault{Device: "box:" + device, Instance: "i1", Detail: detail}
}

func verifyFault(device, detail string) *command.DeviceFault {
	f := fault(device, detail)
	f.VerifyFailed = true
	return f
}

func TestEachKindOfWebhookIsSentOnce(t *testing.T) {
	t.Run("watchdogs", func(t *testing.T) {
		w := newWebhookTable(t)
		for _, reason := range []string{"max_runtime exceeded (1h0m0s)", "idle: no output for 5m0s"} {
			job := w.run(model.KindJob, "gpu0")
			w.want(reason, w.finish(job, model.EndTimedOut, reason), "watchdog_trip|box:gpu0|"+model.JobID(job.Job)+"|"+reason)
		}
		w.want("the end of a hold", w.finish(w.run(model.KindHold, "gpu0"), model.EndTimedOut, "max_runtime exceeded (1h0m0s)"))
		w.want("an exit", w.finish(w.run(model.KindJob, "gpu0"), model.EndExited, "exit code 1"))
		w.want("a dead supervisor", w.finish(w.run(model.KindJob, "gpu0"), model.EndSupervisorDied, "supervisor_died"))
	})
	t.Run("faults", func(t *testing.T) {
		w := newWebhookTable(t)
		w.want("a fault", w.apply(0, fault("gpu0", "ECC")), "device_unhealthy|box:gpu0||ECC")
		w.want("the same", w.apply(0, fault("gpu0", "ECC")))
		w.want("one more", w.apply(0, verifyFault("gpu0", "verify failed: 20-mem: bad")), "verify_failed|box:gpu0||verify failed: 20-mem: bad")
		w.want("a clear", w.apply(0, &command.DeviceClear{Device: "box:gpu0"}))
		w.want("a fault after it", w.apply(0, fault("gpu0", "ECC")), "device_unhealthy|box:gpu0||ECC")
		w.want("two in one entry", w.apply(0, verifyFault("gpu1", "verify failed: x"), fault("gpu0", "XID 79")),
			"verify_failed|box:gpu1||verify failed: x", "device_unhealthy|box:gpu0||XID 79")
	})
	t.Run("faults of a device with a job", func(t *testing.T) {
		w := newWebhookTable(t)
		job := w.run(model.KindJob, "gpu0")
		w.want("found after the job", w.apply(0, &command.JobFinish{Host: "box", Instance: "i1", Outcome: model.Outcome{JobRef: job, Faults: []model.Fault{{Detail: "verify failed: x", VerifyFailed: true}, {Detail: "XID 79"}, {Device: "gpu1", Detail: "XID 48"}}}}),
			"verify_failed|box:gpu0|"+model.JobID(job.Job)+"|verify failed: x", "device_unhealthy|box:gpu0|"+model.JobID(job.Job)+"|XID 79")
		job = w.run(model.KindJob, "gpu1")
		w.want("while it runs", w.apply(0, verifyFault("gpu1", "verify failed: y")), "verify_failed|box:gpu1|"+model.JobID(job.Job)+"|verify failed: y")
		w.want("one more", w.apply(0, fault("gpu1", "XID 79")), "device_unhealthy|box:gpu1|"+model.JobID(job.Job)+"|XID 79")
	})
	t.Run("a silent host", func(t *testing.T) {
		const silence = "no contact with its host"
		w := newWebhookTable(t)
		w.apply(0, &command.ConfigSet{Settings: []command.Setting{{Name: "retain_disconnected_jobs", Value: 0}}})
		job := w.run(model.KindJob, "gpu0")
		hour := time.Hour.Milliseconds()
		silent := &command.Sweep{EpochMS: hour, Silent: []command.AgentSilence{{Host: "box", Instance: "i1", SilenceMS: hour, DetachedMS: hour}}}
		w.want("silence in the holdoff", w.apply(time.Second, silent))
		w.want("the write-off", w.apply(time.Hour, silent),
			"job_lost|box:gpu0|"+model.JobID(job.Job)+"|"+silence, "worker_lost|box:gpu0||"+silence, "worker_lost|box:gpu1||"+silence)
		w.want("the same sweep", w.apply(time.Second, silent))
		w.want("a return with proof", w.register("proof"), "device_recovered|box:gpu0||worker_lost", "device_recovered|box:gpu1||worker_lost")
	})
	t.Run("an unnamed lease", func(t *testing.T) {
		const unnamedFor = "its host no longer reports it"
		w := newWebhookTable(t)
		job := w.run(model.KindJob, "gpu0")
		hour := time.Hour.Milliseconds()
		unnamed := &command.Sweep{EpochMS: hour, Missing: []command.MissingLease{{Lease: job.Lease, MissingMS: hour}}}
		w.want("the lapse", w.apply(time.Hour, unnamed),
			"lease_expired|box:gpu0|"+model.JobID(job.Job)+"|"+unnamedFor,
			"device_unhealthy|box:gpu0||lease "+model.LeaseID(job.Lease)+": "+unnamedFor)
		w.want("the same sweep", w.apply(time.Second, unnamed))
	})
	t.Run("jobs lost at a registration", func(t *testing.T) {
		w := newWebhookTable(t)
		w.run(model.KindJob, "gpu0")
		w.want("another agent without the job", w.register("i2"))
	})
}

// TestTheOldestWebhooksAreDroppedAboveTheLimit: one webhook reports their number.
func TestTheOldestWebhooksAreDroppedAboveTheLimit(t *testing.T) {
	w := newWebhookTable(t)
	const more = 3
	for i := range fsm.MaxWebhooks + more {
		w.apply(0, fault("gpu0", fmt.Sprint("XID ", i)), &command.DeviceClear{Device: "box:gpu0"})
	}
	view := w.machine.View()
	gap := view.NextWebhook(0)
	if n := view.WebhookCount(); n != fsm.MaxWebhooks || gap.Kind != model.WebhookGap || gap.Lost != more+1 {
		t.Errorf("%d webhooks, the oldest %+v", n, gap)
	}
	if next := view.NextWebhook(gap.Number); next.Reason != fmt.Sprint("XID ", more+1) {
		t.Errorf("next webhook after the gap: %+v", next)
	}
	w.apply(0, &command.WebhooksSent{Through: gap.Number})
	if next := w.machine.View().NextWebhook(0); next.Number != gap.Number+1 {
		t.Errorf("next webhook after the gap was sent: %+v", next)
	}
}

// TestNoWebhooksAreStoredWithoutAWebhookURL: they would only need space.
func TestNoWebhooksAreStoredWithoutAWebhookURL(t *testing.T) {
	w := newWebhookTable(t)
	w.apply(0, fault("gpu0", "ECC"))
	w.term++
	w.apply(0, &command.EpochBegin{Node: "c2", WallMS: w.stamp.UnixMilli()})
	w.apply(0, fault("gpu1", "ECC"))
	if n := w.machine.View().WebhookCount(); n != 0 {
		t.Errorf("there are %d", n)
	}
}

func TestAWebhookReportsTheSilenceOfAClient(t *testing.T) {
	w := newWebhookTable(t)
	w.apply(0, &command.JobEnqueue{Jobs: []model.JobSpec{{Kind: model.KindHold, Pinned: "box:gpu0", Submitter: "ann", MaxRuntimeS: 3600, SessionS: 30}}})
	hold := model.JobRef{Job: 1, Lease: w.machine.View().Job(1).Lease}
	w.apply(0, &command.JobStart{JobRef: hold, Host: "box", Instance: "i1"})
	silent := func(silence time.Duration) *command.Sweep {
		return &command.Sweep{EpochMS: silence.Milliseconds(), Sessions: []command.SessionSilence{{Job: hold.Job, SilenceMS: silence.Milliseconds()}}}
	}
	w.want("half of it", w.apply(15*time.Second, silent(15*time.Second)),
		"hold_session_silent|box:gpu0|j-1|no contact with its client for half of the 30s after which the hold ends")
	w.want("the same", w.apply(time.Second, silent(16*time.Second)))
	w.want("heartbeat after silence", w.apply(time.Second, silent(0)), "hold_session_heard|box:gpu0|j-1|contact with its client again")
}

// TestEachWebhookHasItsOwnID: one event can have several webhooks.
func TestEachWebhookHasItsOwnID(t *testing.T) {
	w := newWebhookTable(t)
	job := w.run(model.KindJob, "gpu0")
	w.apply(0, &command.JobFinish{Host: "box", Instance: "i1", Outcome: model.Outcome{JobRef: job, Faults: []model.Fault{{Detail: "XID 79"}, {Detail: "XID 48"}}}})
	ids := map[string]bool{}
	view := w.machine.View()
	for row := view.NextWebhook(0); row != nil; row = view.NextWebhook(row.Number) {
		ids[webhookID(row)] = true
	}
	if len(ids) != 2 {
		t.Errorf("two webhooks have the IDs %v", ids)
	}
}
