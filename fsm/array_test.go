package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// arrayLog returns a log with a host of some devices.
func arrayLog(tb testing.TB, devices int) *log {
	l := began(tb)
	r := register("box", "i1")
	for i := range devices {
		r.Devices = append(r.Devices, spec(fmt.Sprint("gpu", i), 0, "pool", "a"))
	}
	l.ok(r)
	return l
}

// seeds returns an array whose axis has the values from 0 to n-1.
func seeds(n int) *command.JobEnqueue {
	b := submit(selecting("pool=a"))
	b.Jobs[0].Command = []string{"train", "{seed}"}
	b.Each = []model.Axis{{Name: "seed"}}
	for i := range n {
		b.Each[0].Values = append(b.Each[0].Values, strconv.Itoa(i))
	}
	return b
}

func (l *log) wantArray(n uint64, want model.ArrayCounts) *model.ArraySummary {
	l.tb.Helper()
	s := l.m.View().Array(n)
	if s == nil || s.ArrayCounts != want {
		l.tb.Fatalf("array %d is %+v, want %+v", n, s, want)
	}
	return s
}

func TestMembersShareTheirTemplateAlsoAfterASnapshot(t *testing.T) {
	l := arrayLog(t, 1)
	b := seeds(100)
	b.Jobs[0].Env = map[string]string{"BIG": strings.Repeat("x", 50_000)}
	l.ok(b)
	l.ok(exited(l.job(1), "i1", 0))
	var data bytes.Buffer
	if _, err := l.m.Snapshot().WriteTo(&data); err != nil || data.Len() > 100_000 {
		t.Fatalf("the snapshot has %d bytes, error %v", data.Len(), err)
	}
	if bytes := l.m.View().queuedBytes; bytes < 50_000+98*rowBytes || bytes > 60_000+98*rowBytes {
		t.Errorf("the queue counts %d bytes", bytes)
	}
	digest := l.m.Digest()
	if err := l.m.Restore(&data); err != nil || l.m.Digest() != digest || l.m.Check() != nil {
		t.Fatal(err, l.m.Check())
	}
	ended, last := l.job(1), l.job(100)
	if &ended.Command[0] != &last.Command[0] || !slices.Equal(last.Expanded().Command, []string{"train", "99"}) {
		t.Errorf("the members have the commands %q and %q", ended.Command, last.Expanded().Command)
	}
}

func TestAnArrayIsRejectedAsAWhole(t *testing.T) {
	l := arrayLog(t, 1)
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "max_queued", Value: 10}}})
	for name, c := range map[string]struct {
		code   command.Code
		change func(b *command.JobEnqueue)
	}{
		"too many":        {command.ArrayTooLarge, func(b *command.JobEnqueue) { *b = *seeds(model.MaxMembers + 1) }},
		"full queue":      {command.QueueFull, func(b *command.JobEnqueue) { *b = *seeds(20) }},
		"two jobs":        {command.BadRequest, func(b *command.JobEnqueue) { b.Jobs = append(b.Jobs, b.Jobs[0]) }},
		"limit, no axes":  {command.BadRequest, func(b *command.JobEnqueue) { b.Each, b.AtOnce = nil, 1 }},
		"unknown index":   {command.BadRequest, func(b *command.JobEnqueue) { b.Only = []uint32{3} }},
		"repeated index":  {command.BadRequest, func(b *command.JobEnqueue) { b.Only = []uint32{1, 1} }},
		"no device":       {command.NoMatchingDevice, func(b *command.JobEnqueue) { b.Jobs[0].Selector = "pool=b" }},
		"several hosts":   {command.BadRequest, func(b *command.JobEnqueue) { b.Jobs[0].Hosts = 2 }},
		"one large value": {command.EnvTooLarge, func(b *command.JobEnqueue) { b.Each[0].Values[2] = strings.Repeat("x", 64<<10) }},
	} {
		t.Log(name)
		b := seeds(3)
		c.change(b)
		l.refused(c.code, b)
	}
}

func TestASubsetKeepsItsIndexesAndValues(t *testing.T) {
	l := arrayLog(t, 1)
	b := seeds(10)
	b.Only = []uint32{3, 7}
	if s := l.ok(b).Array; s.Size != 2 || s.ID() != "a-1" {
		t.Fatalf("array %+v", s)
	}
	if env := l.job(2).Expanded().Env; env["RC_ARRAY_INDEX"] != "7" || env["RC_EACH_SEED"] != "7" {
		t.Errorf("environment %v", env)
	}
}

func TestARepeatedRequestReturnsItsArray(t *testing.T) {
	l := arrayLog(t, 1)
	request := command.Request{Scope: "s", ID: "r1"}
	l.apply(encode(t, request, seeds(3)))
	if r := l.apply(encode(t, request, seeds(3)))[0]; !r.Repeat || r.Array == nil || r.Array.Number != 1 || l.m.View().LastJob() != 3 {
		t.Errorf("result %+v", r)
	}
	if r := l.apply(encode(t, request, submit(pinned("box:gpu0"))))[0]; r.Code != command.KeyReused {
		t.Errorf("a single job with the ID of an array: %+v", r)
	}
}

func TestAKillEndsAllMembersOfAnArrayOrBatch(t *testing.T) {
	job := selecting("pool=a")
	for _, b := range []*command.JobEnqueue{seeds(3), submit(job, job, job)} {
		l := arrayLog(t, 1)
		l.ok(b)
		l.queued(job)
		l.refused(command.NotFound, &command.JobKill{Job: 2, Array: true})
		l.refused(command.NotJobOwner, &command.JobKill{Job: 1, Array: true, By: "bob"})
		if r := l.ok(&command.JobKill{Job: 1, Array: true}); r.Kill != command.KillOrdered || r.Array.Stopped != "killed by ann" || len(l.m.View().Arrays()) != 1 {
			t.Fatalf("result %+v", r)
		}
		l.wantArray(1, model.ArrayCounts{Running: 1, Cancelled: 2, Started: 1})
		l.ok(&command.JobFinish{Host: "box", Instance: "i1", Outcome: model.Outcome{JobRef: ref(l.job(1)), End: model.EndKilled}})
		l.wantArray(1, model.ArrayCounts{Cancelled: 3})
		l.wantJob(4, model.JobAssigned)
		l.refused(command.NotCancellable, &command.JobKill{Job: 1, Array: true})
		if rows := l.m.View().Jobs(JobFilter{Limit: 9, Array: 1, Before: 3}); len(rows) != 2 || rows[0].Number != 2 || l.m.View().Arrays() != nil {
			t.Errorf("the list has %d members, and %d arrays are open", len(rows), len(l.m.View().Arrays()))
		}
	}
}

func TestAtOnceStartsTheNextMemberAfterEachEnd(t *testing.T) {
	l := arrayLog(t, 3)
	b := seeds(6)
	b.AtOnce = 2
	l.ok(b)
	l.ok(&command.JobKill{Job: 4})
	l.wantArray(1, model.ArrayCounts{Queued: 3, Running: 2, Cancelled: 1, Started: 2})
	l.many(exited(l.job(1), "i1", 0), exited(l.job(2), "i1", 1))
	l.wantJob(3, model.JobAssigned)
	l.wantJob(5, model.JobAssigned)
	if r := l.m.View().WaitingAt(6, 0); len(r) != 1 || r[0].Code != WaitAtOnce {
		t.Errorf("reasons %+v", r)
	}
}

// hostFails returns the end of a job because of its host.
func hostFails(j *model.Job) *command.JobFinish {
	b := exited(j, "i1", 1)
	b.Origin = model.OriginHost
	return b
}

func TestMaxFailsCancelsQueuedMembersAndIgnoresRetries(t *testing.T) {
	l := arrayLog(t, 3)
	b := seeds(6)
	b.MaxFails, b.AtOnce, b.Jobs[0].Retries = 1, 3, 1
	l.ok(b)
	l.ok(hostFails(l.job(2)))
	l.wantArray(1, model.ArrayCounts{Queued: 3, Running: 3, Started: 3})
	if j := l.job(2); j.Attempt != 1 || j.ExpandedCommand()[1] != "1" {
		t.Fatalf("the second attempt is %+v", j)
	}
	l.ok(exited(l.job(1), "i1", 1))
	if s := l.wantArray(1, model.ArrayCounts{Running: 2, Failed: 1, Cancelled: 3, Started: 3}); s.Stopped != "1 job of array a-1 failed" {
		t.Errorf("stopped because %q", s.Stopped)
	}
	l.ok(hostFails(l.job(3))) // it is not retried any more
	l.ok(exited(l.job(2), "i1", 0))
	l.wantArray(1, model.ArrayCounts{Succeeded: 1, Failed: 1, Cancelled: 4, Started: 3})
}

func TestAnArrayKeepsTheResultsOfPrunedMembers(t *testing.T) {
	job := selecting("pool=a")
	for _, b := range []*command.JobEnqueue{seeds(3), submit(job, job, job)} {
		l := arrayLog(t, 1)
		l.ok(b)
		l.ok(exited(l.job(1), "i1", 1))
		l.ok(exited(l.job(2), "i1", 0))
		prune := func() {
			l.advanceMS(model.DefaultSettings().FinishedAgeMS + 1)
			l.ok(&command.JobPrune{Limit: 10})
		}
		var backup bytes.Buffer
		if _, err := l.m.Snapshot().WriteTo(&backup); err != nil {
			t.Fatal(err)
		}
		restore := func() {
			l.ok(&command.BackupPart{Upload: "u", Data: backup.Bytes()})
			l.ok(&command.BackupRestore{Upload: "u", Parts: 1})
		}
		want := model.ArrayCounts{Running: 1, Succeeded: 1, Failed: 1, Started: 3}
		prune()
		if l.wantArray(1, want).First.Number != 3 {
			t.Fatal("no member was pruned")
		}
		restore()
		if l.wantArray(1, want).First.Number != 1 {
			t.Fatal("no member was restored")
		}
		l.ok(exited(l.job(3), "i1", 0))
		prune()
		if l.m.View().Array(1) != nil || l.m.View().arrays.len() != 0 || l.m.View().finishedBytes != 0 {
			t.Fatal("the array has outlived its members")
		}
		restore()
		if resultText(l.m.View().Array(1)) != "1 succeeded, 1 failed, 1 unknown" {
			t.Errorf("after the restore: %+v", l.m.View().Array(1))
		}
	}
}

func TestAnArrayNotifiesOfItsFirstStartAndItsEnd(t *testing.T) {
	l := arrayLog(t, 1)
	blocker := l.queued(selecting("pool=a"))
	b := seeds(3)
	b.Jobs[0].Notify, b.Jobs[0].Retries = []string{"ann"}, 1
	l.ok(b)
	l.advanceMS(5000)
	l.ok(exited(blocker, "i1", 0))
	for n := uint64(2); n <= 4; n++ {
		l.ok(hostFails(l.job(n)))
		l.ok(started(l.job(n), "i1"))
		l.ok(exited(l.job(n), "i1", int32(n%2)))
	}
	var got []string
	for _, w := range l.m.View().webhooks.scan {
		got = append(got, fmt.Sprint(w.Kind == model.WebhookJobEnded, " ", w.Array))
	}
	last := l.m.View().webhooks.get(2)
	if !slices.Equal(got, []string{"false 2", "true 2"}) || last.Reason != "2 succeeded, 1 failed" {
		t.Errorf("webhooks %q, the last %+v", got, last)
	}
}

func TestAnArrayNeedsItsBundleUntilItsLastMemberHasEnded(t *testing.T) {
	l := arrayLog(t, 0)
	l.ok(register("new", "i1", spec("gpu0", 0, "pool", "a", model.ProtocolLabel, "99")))
	b := seeds(2)
	b.Jobs[0].Bundle = &model.Bundle{ID: strings.Repeat("ab", 32)}
	l.ok(b)
	for n := uint64(1); n <= 2; n++ {
		if needed := l.m.View().NeededBundles(); len(needed) != 1 || needed[0].Job.Number != n {
			t.Fatalf("before the end of job %d: %+v", n, needed)
		}
		l.ok(exited(l.job(n), "i1", 0))
	}
	if needed := l.m.View().NeededBundles(); len(needed) != 0 {
		t.Errorf("after the end: %+v", needed)
	}
}

func TestAnAdoptedMemberThatIsRetriedBlocksNoOther(t *testing.T) {
	l := arrayLog(t, 2)
	b := seeds(3)
	b.AtOnce, b.Jobs[0].Retries = 1, 1
	l.ok(b)
	first := l.job(1)
	next := l.elsewhere(contents(t, l.m), true)
	hello := register("box", "i1", spec("gpu0", 0, "pool", "a"), spec("gpu1", 0, "pool", "a"))
	hello.Devices[0].Begun, hello.Devices[1].Begun = first.Lease, 9
	hello.Jobs = []model.JobRef{ref(first), {Job: 3, Lease: 9}}
	next.ok(hello)
	next.ok(&command.HostDrain{Host: "box"})
	next.ok(hostFails(next.wantJob(3, model.JobRunning)))
	next.ok(exited(first, "i1", 0))
	if next.job(2).Gates == 0 {
		t.Fatal("two members may run at once")
	}
	next.ok(&command.JobKill{Job: 3})
	if next.job(2).Gates != 0 {
		t.Error("the last member still waits")
	}
}

func TestCheckFindsAMemberThatARestoreWouldChange(t *testing.T) {
	l := arrayLog(t, 1)
	l.ok(seeds(2))
	changed := *l.job(2)
	changed.Priority = 1
	c := &checker{v: l.m.View()}
	c.member(&changed)
	if len(c.findings) != 1 {
		t.Errorf("findings %v", c.findings)
	}
}

func TestAnIdleMemberIsReportedAsAJob(t *testing.T) {
	l := arrayLog(t, 1)
	b := seeds(2)
	b.Jobs[0].Notify = []string{"ann"}
	l.ok(b)
	(&txn{View: l.m.work}).notify(l.job(1), model.WebhookJobIdle, "idle")
	if w := l.m.work.NextWebhook(0); w.Array != 0 || w.Device != "box:gpu0" {
		t.Errorf("the notification about an idle member is %+v", w)
	}
}
