package fsm

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/model/selector"
	"rcd/scheduler"
)

// waits is what a user learns about a queued job.
type waits struct {
	reasons []WaitReason
	start   Start
}

func (l *log) waiting(n uint64) waits { return l.waitingAt(n, l.m.View().NowMS()) }

func (l *log) waitingAt(n uint64, nowMS int64) waits {
	l.tb.Helper()
	w := waits{l.m.View().WaitingAt(n, nowMS), l.m.View().Forecast(nowMS, nil).StartOf(l.job(n))}
	if len(w.reasons) == 0 {
		l.tb.Fatalf("job %d does not wait", n)
	}
	for _, r := range w.reasons {
		if r.Message == "" || strings.HasSuffix(r.Message, ".") {
			l.tb.Errorf("reason %s has the message %q", r.Code, r.Message)
		}
	}
	return w
}

func (w waits) reason(tb testing.TB, code WaitCode) WaitReason {
	tb.Helper()
	for _, r := range w.reasons {
		if r.Code == code {
			return r
		}
	}
	tb.Fatalf("no reason %s in %+v", code, w)
	return WaitReason{}
}

func wantCodes(tb testing.TB, reasons []WaitReason, want ...WaitCode) {
	tb.Helper()
	var codes []WaitCode
	for _, r := range reasons {
		codes = append(codes, r.Code)
	}
	if !slices.Equal(codes, want) {
		tb.Errorf("reasons %v, want %v: %+v", codes, want, reasons)
	}
}

// wantStart checks the expected start in cluster time; 0: unknown, with a note.
func wantStart(tb testing.TB, s Start, atMS int64) {
	tb.Helper()
	if s.AtMS != atMS || (s.Note == "") != (atMS != 0) {
		tb.Errorf("expected %+v, want %d", s, atMS)
	}
}

// forS returns a job with a limit.
func forS(s model.JobSpec, seconds int64) model.JobSpec {
	s.MaxRuntimeS = seconds
	return s
}

const allowanceMS = scheduler.StartAllowanceMS + scheduler.EndAllowanceMS

func TestABusyDeviceIsNamedWithItsHolderAndLatestEnd(t *testing.T) {
	l := began(t)
	l.ok(register("box", "i1", spec("gpu0", 0)))
	held := l.queued(forS(pinned("box:gpu0"), 600))
	waits := l.queued(forS(pinned("box:gpu0"), 60))
	now := l.m.View().NowMS()
	w := l.waiting(waits.Number)
	wantCodes(t, w.reasons, WaitDeviceBusy)
	wantStart(t, w.start, now+600_000+allowanceMS) // it has not started, so its runtime counts from now
	l.advanceMS(1000)
	l.ok(started(held, "i1"))
	l.advanceMS(100_000)
	l.ok(&command.Sweep{})
	w = l.waiting(waits.Number)
	end := now + 600_000 + allowanceMS
	wantStart(t, w.start, end)
	busy := w.reason(t, WaitDeviceBusy)
	if len(busy.Devices) != 1 || busy.More != 0 {
		t.Fatalf("%+v", busy)
	}
	if d := busy.Devices[0]; d.Device != "box:gpu0" || d.Job != held.Number || d.Holder != "ann" || d.LatestEndMS != end || d.State != model.DeviceBusy {
		t.Errorf("%+v", d)
	}
	// The current time can be later than that of the view. A job past its limit gives no estimate.
	wantStart(t, l.waitingAt(waits.Number, now+200_000).start, end)
	w = l.waitingAt(waits.Number, end+1)
	wantStart(t, w.start, 0)
	if d := w.reasons[0].Devices[0]; !d.Past || d.LatestEndMS != 0 || !strings.Contains(w.reasons[0].Message, "past its time limit") {
		t.Errorf("%+v", w.reasons[0])
	}
	// An extended limit has an immediate effect.
	l.ok(&command.LeaseExtend{Job: held.Number, By: "ann", MaxRuntimeS: 700})
	wantStart(t, l.waiting(waits.Number).start, end+100_000)
	if l.m.View().WaitingAt(held.Number, l.m.View().NowMS()) != nil || l.m.View().WaitingAt(99, l.m.View().NowMS()) != nil {
		t.Error("a running job or no job waits")
	}
}

func TestAHolderWithoutALimitGivesNoLatestStart(t *testing.T) {
	l := began(t)
	l.ok(register("box", "i1", spec("gpu0", 0), spec("gpu1", 0)))
	l.queued(pinned("box:gpu0"))
	waits := l.queued(selecting("!zz"))
	l.wantJob(waits.Number, model.JobAssigned) // on gpu1
	waits = l.queued(selecting("!zz"))
	w := l.waiting(waits.Number)
	wantCodes(t, w.reasons, WaitDeviceBusy)
	wantStart(t, w.start, 0)
	if r := w.reasons[0]; !strings.Contains(r.Message, "all 2 devices are busy") || !strings.Contains(r.Message, "without a time limit") || len(r.Devices) != 2 {
		t.Errorf("%+v", r)
	}
}

func TestJobsAheadCountOnlyWhereTheyCompete(t *testing.T) {
	l := began(t)
	l.ok(register("box", "i1", spec("gpu0", 0, "rack", "r1"), spec("gpu1", 3600)))
	for _, d := range []string{"box:gpu0", "box:gpu1"} {
		l.queued(forS(pinned(d), 100))
	}
	l.queued(forS(pinned("box:gpu1"), 7))  // another device
	l.queued(forS(selecting("rack"), 40))  // gpu0
	l.queued(forS(selecting("!zz"), 5000)) // gpu0 only, because gpu1 does not allow it
	l.queued(forS(selecting("rack"), 9))
	s := forS(pinned("box:gpu0"), 50)
	s.Priority = -1
	l.queued(s) // behind
	waits := l.queued(forS(pinned("box:gpu0"), 60))
	now := l.m.View().NowMS()
	w := l.waiting(waits.Number)
	wantCodes(t, w.reasons, WaitDeviceBusy, WaitBehind)
	if r := w.reason(t, WaitBehind); r.Ahead != 3 {
		t.Errorf("%+v", r)
	}
	wantStart(t, w.start, now+100_000+40_000+5_000_000+9_000+4*allowanceMS)
	// If two devices match, they are free sooner together than each alone.
	either := l.queued(forS(selecting("!zz"), 60))
	w = l.waiting(either.Number)
	if r := w.reason(t, WaitBehind); r.Ahead != 5 {
		t.Errorf("%+v", r)
	}
	wantStart(t, w.start, now+100_000+7_000+2*allowanceMS) // gpu1 alone: only job 3
}

func TestSeveralDevicesTogetherBoundTheWait(t *testing.T) {
	l := began(t)
	l.ok(register("box", "i1", spec("a", 0), spec("b", 0), spec("c", 0)))
	var last *model.Job
	for range 13 { // three run, nine are ahead of the last one
		last = l.queued(forS(selecting("!zz"), 300))
	}
	w := l.waiting(last.Number)
	now := l.m.View().NowMS()
	wantStart(t, w.start, now+4*(300_000+allowanceMS))
}

func TestADeviceOutOfThePoolSaysWhy(t *testing.T) {
	l := began(t)
	l.ok(register("box", "i1", spec("gpu0", 0), spec("gpu1", 0), spec("gpu2", 0)))
	l.ok(register("far", "i1", spec("gpu0", 0)))
	l.advanceMS(minuteMS)
	for _, n := range []string{"0", "1"} {
		l.ok(&command.DeviceFault{Device: "box:gpu" + n, Instance: "i1", Detail: "fan stopped"})
	}
	l.ok(silent("far", "i1", 3000))
	l.ok(submit(forS(pinned("box:gpu2"), 60)))
	orphan := l.queued(pinned("box:gpu2"))
	l.ok(register("box", "i2", spec("gpu0", 0), spec("gpu1", 0))) // gpu2 is gone
	fault := l.waiting(l.queued(pinned("box:gpu0")).Number)
	wantCodes(t, fault.reasons, WaitDeviceOut)
	wantStart(t, fault.start, 0)
	if d := fault.reasons[0].Devices[0]; d.State != model.DeviceUnhealthy || d.Reason != model.ReasonFault || d.Detail != "fan stopped" {
		t.Errorf("%+v", d)
	}
	if m := fault.reasons[0].Message; !strings.Contains(m, "fault: fan stopped") || !strings.Contains(m, "clears") {
		t.Error(m)
	}
	gone := l.waiting(orphan.Number).reason(t, WaitDeviceOut)
	if !gone.Devices[0].Absent || !strings.Contains(gone.Message, "no longer declared") {
		t.Errorf("%+v", gone)
	}
	any := l.waiting(l.queued(selecting("!zz")).Number)
	wantCodes(t, any.reasons, WaitDeviceOut, WaitBehind)
	if r := any.reasons[0]; len(r.Devices) != 4 || r.More != 0 || !strings.HasPrefix(r.Message, "4 matching devices") {
		t.Errorf("%+v", r)
	}
	far := l.waiting(l.queued(pinned("far:gpu0")).Number).reason(t, WaitDeviceOut)
	if far.Devices[0].State != model.DeviceUnknown || !strings.Contains(far.Message, "is unreachable") {
		t.Errorf("%+v", far)
	}
}

// The message must not suggest to wait for the host if only an operator can help.
func TestAQuarantineThatRequiresAnOperatorIsExplained(t *testing.T) {
	l := began(t)
	l.ok(register("box", "i1", spec("gpu0", 0)))
	l.advanceMS(hourMS)
	l.ok(silent("box", "i1", 400_000))
	job := l.queued(pinned("box:gpu0"))
	says := func(want string) {
		t.Helper()
		if m := l.waiting(job.Number).reason(t, WaitDeviceOut).Message; !strings.HasSuffix(m, want) {
			t.Errorf("%q, want it to end in %q", m, want)
		}
	}
	says(") until its host reports that no process is left, or an administrator clears it")
	l.ok(configured("flap_limit", 0))
	says(") until an administrator clears it: it has been out of service too often")
	l.ok(&command.Recover{Host: "box", Instance: "i1", RequireManualClear: true})
	says(") until an administrator clears it: its host is configured that way")
	l.ok(&command.DeviceFault{Device: "box:gpu0", Instance: "i1", Detail: "fan stopped"})
	says("(fault: fan stopped) until an administrator clears it: the device must be checked")
}

func TestLongListsAreCutAndCounted(t *testing.T) {
	l := began(t)
	r := register("box", "i1")
	for n := range 9 {
		r.Devices = append(r.Devices, spec(fmt.Sprint("g", n), 0))
	}
	l.ok(r)
	for n := range int64(9) {
		l.queued(forS(pinned(fmt.Sprint("box:g", n)), 900-n))
	}
	busy := l.waiting(l.queued(selecting("!zz")).Number).reason(t, WaitDeviceBusy)
	if len(busy.Devices) != maxWaitDevices || busy.More != 4 || busy.Devices[0].Device != "box:g8" {
		t.Errorf("%+v", busy)
	}
}

func TestNothingThatCouldServeSaysSo(t *testing.T) {
	l := began(t)
	free := func(value string) *command.AgentRegister {
		s := spec("gpu0", 3600)
		s.Detected = []model.KV{{Key: "vram", Value: "80G"}, {Key: "vram_free", Value: value}}
		return register("box", "i1", s)
	}
	l.ok(free("2G"))
	low := l.queued(forS(selecting("vram>=40G,vram_free>=30G"), 3000))
	w := l.waiting(low.Number)
	wantCodes(t, w.reasons, WaitNoneMatchesNow)
	wantStart(t, w.start, 0)
	if r := w.reasons[0]; !slices.Equal(r.Keys, []string{"vram_free"}) || !strings.Contains(r.Message, "vram_free") {
		t.Errorf("%+v", r)
	}
	// The ceiling is reduced below the requested runtime.
	again := free("2G")
	again.Instance, again.Devices[0].MaxRuntimeS = "i2", 1800
	l.ok(again)
	w = l.waiting(low.Number)
	wantCodes(t, w.reasons, WaitNoneTolerates)
	if r := w.reasons[0]; r.RuntimeS != 3000 || r.LargestS != 1800 || !strings.Contains(r.Message, "; kill the job and resubmit it with a shorter time limit") {
		t.Errorf("%+v", r)
	}
	l.ok(&command.DeviceFault{Device: "box:gpu0", Detail: "x"})
	l.ok(&command.DeviceRetire{Device: "box:gpu0"})
	w = l.waiting(low.Number)
	wantCodes(t, w.reasons, WaitNoDevice)
	wantStart(t, w.start, 0)
}

func TestALongQueueGivesNoEstimate(t *testing.T) {
	l := began(t)
	l.check = false
	l.ok(register("box", "i1", spec("gpu0", 0)))
	for range 2 {
		jobs := make([]model.JobSpec, 1000)
		for i := range jobs {
			jobs[i] = forS(pinned("box:gpu0"), 1)
		}
		l.ok(submit(jobs...))
	}
	if at := l.waiting(MaxForecast + 1); at.reason(t, WaitBehind).Ahead != MaxForecast-1 || at.start.AtMS == 0 {
		t.Errorf("%+v", at)
	}
	past := l.waiting(MaxForecast + 2)
	wantStart(t, past.start, 0)
	if r := past.reason(t, WaitBehind); r.Ahead != MaxForecast {
		t.Errorf("%+v", past)
	}
}

func TestExplainDescribesAHypotheticalJob(t *testing.T) {
	l := box(t) // gpu0: ceiling 1 h, rack=r3; gpu1 plain
	v := l.m.View()
	now := v.NowMS()
	e, err := v.Explain(forS(selecting("rack=r3"), 60), now)
	if err != nil || len(e.Reasons) != 0 || e.Start.AtMS != now || e.Start.After != 0 || e.Start.Note != "" {
		t.Fatalf("%+v %v", e, err)
	}
	l.queued(forS(pinned("box:gpu0"), 600))
	l.queued(forS(pinned("box:gpu0"), 50))
	behind := forS(pinned("box:gpu0"), 40)
	behind.Priority = -1
	l.queued(behind)
	v = l.m.View()
	e, err = v.Explain(forS(selecting("rack=r3"), 60), now)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(e.Matching, []string{"box:gpu0"}) || e.Free != nil || !slices.Equal(e.Tolerating, e.Matching) || e.QueueDepth != 2 {
		t.Errorf("%+v", e)
	}
	wantCodes(t, e.Reasons, WaitDeviceBusy, WaitBehind)
	wantStart(t, e.Start, now+650_000+2*allowanceMS) // ahead of the job with the lower priority
	if d := e.Devices; len(d) != 1 || d[0].CeilingS != 3600 || !d[0].Tolerates || d[0].Holder != "ann" || d[0].LatestEndMS == 0 {
		t.Errorf("%+v", d)
	}
	// gpu0 does not allow the runtime; gpu1 allows it and is free.
	e, _ = v.Explain(forS(selecting("!zz"), 7200), now)
	if !slices.Equal(e.Tolerating, []string{"box:gpu1"}) || len(e.Devices) != 2 || e.Devices[0].Device != "box:gpu1" || e.Devices[1].Tolerates || len(e.Reasons) != 0 {
		t.Errorf("%+v", e)
	}
	e, _ = v.Explain(forS(selecting("rack=r3"), 7200), now)
	wantCodes(t, e.Reasons, WaitNoneTolerates)
	if text := e.Reasons[0].Message; text != "2h is more than any matching device allows (1h); request less" {
		t.Errorf("message for a hypothetical job: %s", text)
	}
	e, _ = v.Explain(selecting("rack=r4"), now)
	wantCodes(t, e.Reasons, WaitNoDevice)
	var bad *selector.Error
	if _, err := v.Explain(selecting("=="), now); !errors.As(err, &bad) {
		t.Errorf("%v", err)
	}
	// A queued job is explained at its place in the queue.
	e, err = v.ExplainJob(3, v.Forecast(now, nil), now)
	if w := l.waiting(3); err != nil || !reflect.DeepEqual(e.Start, w.start) || e.QueueDepth != 2 || !slices.Equal(e.Matching, []string{"box:gpu0"}) {
		t.Errorf("%+v %v", e, err)
	}
	if _, err := v.ExplainJob(1, v.Forecast(now, nil), now); !errors.Is(err, ErrNotFound) {
		t.Errorf("%v", err)
	}
}

// TestQueueDepthReadsLabelsOnceForAllOfTheQueue: any client can request the queue depth, which took
// seconds with a thousand queued selectors and thousands of devices. Parsing a numeric label
// allocates, so the test counts allocations.
func TestQueueDepthReadsLabelsOnceForAllOfTheQueue(t *testing.T) {
	const devices, selectors = 250, 200
	l := began(t)
	l.check = false
	r := register("box", "i1")
	for i := range devices {
		r.Devices = append(r.Devices, spec(fmt.Sprint("g", i), 0, "serial", fmt.Sprint(i), "vram", "80G"))
	}
	l.ok(r)
	for i := range devices {
		l.queued(pinned(fmt.Sprint("box:g", i)))
	}
	for i := range selectors {
		l.queued(selecting(fmt.Sprintf("serial=%d", i)))
	}
	v := l.m.View()
	depth := 0
	allocs := testing.AllocsPerRun(3, func() { depth = v.depthOn(v.Devices(), lastOrder) })
	if depth != selectors {
		t.Errorf("%d queued jobs could run on one that matches, want %d", depth, selectors)
	}
	if allocs > devices*selectors/2 {
		t.Errorf("%v allocations", allocs)
	}
	t.Logf("%v allocations", allocs)
}

func TestTheRuntimeLimitOfAPinnedJobNamesItsDevice(t *testing.T) {
	j := model.Job{JobSpec: forS(pinned("box:gpu0"), 7200), RuntimeRequested: true}
	if text := tooLongMessage(&survey{job: &j, largestS: 3600}); text != "2h is more than box:gpu0 allows (1h); kill the job and resubmit it with a shorter time limit" {
		t.Error(text)
	}
}
