package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func notStarted(j *model.Job, o model.Outcome) *command.JobFinish {
	o.JobRef, o.End, o.OutputKnown = ref(j), model.EndStartFailed, true
	return &command.JobFinish{Host: j.Host, Instance: "i1", Outcome: o}
}

func noAccount(j *model.Job) *command.JobFinish {
	return notStarted(j, model.Outcome{Origin: model.OriginHost, Refusal: model.RefusalAccount, Reason: "start: no account on " + strings.ToUpper(j.Host)})
}

func noDirectory(j *model.Job) *command.JobFinish {
	return notStarted(j, model.Outcome{CwdMissing: true, Reason: "start: no such directory"})
}

// refuse lets the host of an assigned job refuse it, and returns the row after that.
func (l *log) refuse(j *model.Job) *model.Job {
	l.tb.Helper()
	l.ok(noAccount(l.wantJob(j.Number, model.JobAssigned)))
	return l.job(j.Number)
}

// lack reports all that a host cannot do.
func (l *log) lack(host string, abilities ...model.Ability) {
	l.tb.Helper()
	b := &command.LabelsReplace{Host: host, Instance: "i1", Source: model.Detected}
	for _, d := range l.m.View().DevicesOn(host) {
		set := model.DeviceLabels{Name: d.Name}
		for _, a := range abilities {
			for key, value := range (model.Inability{Ability: a, Detail: "trouble with " + a.String(), Remedy: "repair it"}).Labels() {
				set.Labels = append(set.Labels, model.KV{Key: key, Value: value})
			}
		}
		b.Sets = append(b.Sets, set)
	}
	l.ok(b)
}

// block gives the first GPU of a host to a job of its own.
func (l *log) block(host string) *model.Job {
	l.tb.Helper()
	return l.wantJob(l.queued(pinned(l.m.View().DevicesOn(host)[0].ID)).Number, model.JobAssigned)
}

// placedOn returns the job on the first GPU of a host, or nil.
func (l *log) placedOn(host string) *model.Job {
	if lease := l.m.View().Lease(l.m.View().DevicesOn(host)[0].Lease); lease != nil {
		return l.job(lease.Jobs[0])
	}
	return nil
}

func (l *log) wantHost(j *model.Job, host string) *model.Job {
	l.tb.Helper()
	if j = l.wantJob(j.Number, model.JobAssigned); j.Host != host {
		l.tb.Fatalf("job %d is on host %s, want %s", j.Number, j.Host, host)
	}
	return j
}

func (l *log) wantWaitReason(j *model.Job, code WaitCode, part string) {
	l.tb.Helper()
	reasons := l.m.View().WaitingAt(l.wantJob(j.Number, model.JobQueued).Number, 0)
	if !slices.ContainsFunc(reasons, func(r WaitReason) bool { return r.Code == code && strings.Contains(r.Message, part) }) {
		l.tb.Fatalf("job %d waits because %+v, want %s with %q", j.Number, reasons, code, part)
	}
}

func (l *log) wantNoHost(j *model.Job, parts ...string) {
	l.tb.Helper()
	j = l.wantJob(j.Number, model.JobFailed)
	if j.End != model.EndStartFailed || j.Origin != model.OriginHost || slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(j.EndReason, p) }) {
		l.tb.Fatalf("job %d has ended as %q from %s, want %q", j.Number, j.EndText(), j.Origin, parts)
	}
}

func TestARefusedJobKeepsItsPlaceAndItsRetries(t *testing.T) {
	l := workHosts(t, "a", "b")
	busy, s := l.block("b"), gpus(1, 0, 0)
	s.Retries, s.StartWithinMS = 1, 10*minuteMS
	first := l.queued(s)
	j := l.refuse(first)
	if j.Refusals != 1 || j.RetriesUsed() != 0 || j.QueueAtMS != first.QueueAtMS || j.StartByMS != first.StartByMS || j.Phase().RanBefore {
		t.Fatalf("the refused job is %+v", j)
	}
	l.wantWaitReason(j, WaitRefused, "a could not start it: no account on A")
	l.advanceMS(secondMS)
	l.wantHost(l.queued(gpus(1, 0, 0)), "a")
	later := l.queued(gpus(1, 0, 0))
	l.ok(exited(busy, "i1", 0))
	l.wantHost(j, "b")
	l.wantJob(later.Number, model.JobQueued)
}

func TestRefusalsMakeNoDeviceSuspect(t *testing.T) {
	l := workHosts(t, "a", "b")
	l.block("b")
	for range 2 * suspectAfter {
		l.refuse(l.queued(gpus(1, 0, 0)))
	}
	if d := l.m.View().DevicesOn("a")[0]; !d.Free() || d.Suspect != "" {
		t.Errorf("the device is %+v", d)
	}
}

func TestAJobFailsWhenNoHostIsLeft(t *testing.T) {
	const own = "a: no account on A"
	for name, c := range map[string]struct {
		lose func(l *log, busy *model.Job)
		want string
	}{
		"drained":       {func(l *log, _ *model.Job) { l.ok(&command.HostDrain{Host: "b"}) }, "b: it is drained"},
		"in quarantine": {func(l *log, j *model.Job) { l.ok(&command.DeviceFault{Device: j.Device(), Detail: "x"}) }, "b: it is out of the pool"},
		"without room":  {func(l *log, _ *model.Job) { l.lack("b", model.AbilityFiles) }, "b: trouble with files"},
	} {
		t.Run(name+" before", func(t *testing.T) {
			l := workHosts(t, "a", "b")
			c.lose(l, l.block("b"))
			l.wantNoHost(l.refuse(l.queued(synced())), own, c.want)
		})
		t.Run(name+" while it waits", func(t *testing.T) {
			l := workHosts(t, "a", "b")
			busy := l.block("b")
			array := l.ok(submit(synced(), synced())).Jobs
			child := gpus(1, 0, 0)
			child.After = []model.Dependency{{Job: array[0].Number}}
			dependent := l.queued(child)
			l.wantJob(l.refuse(array[0]).Number, model.JobQueued)
			c.lose(l, busy)
			l.wantNoHost(array[0], own, c.want)
			l.wantJob(dependent.Number, model.JobKilled)
			if got := l.m.View().Array(array[0].Array); got.Failed != 1 {
				t.Errorf("the array counts %+v", got.ArrayCounts)
			}
		})
	}
	l := workHosts(t, "a", "b")
	l.wantNoHost(l.refuse(l.refuse(l.queued(synced()))), own, "b: no account on B")
}

func TestARefusedJobWaitsForAHostThatIsBrieflySilent(t *testing.T) {
	l := workHosts(t, "a", "b")
	l.block("b")
	j := l.refuse(l.queued(gpus(1, 0, 0)))
	silenceMS := l.m.View().Settings().UnknownSilenceMS
	l.advanceMS(silenceMS)
	l.ok(&command.Sweep{EpochMS: silenceMS, Silent: []command.AgentSilence{{Host: "b", Instance: "i1", SilenceMS: silenceMS}}})
	if l.m.View().DevicesOn("b")[0].InPool() {
		t.Fatal("the host is not silent")
	}
	l.wantJob(j.Number, model.JobQueued)
}

func TestAJobFailsAtItsTenthRefusal(t *testing.T) {
	var hosts []string
	for i := range model.MaxRefusals + 1 {
		hosts = append(hosts, fmt.Sprintf("host%02d", i))
	}
	l := workHosts(t, hosts...)
	j := l.queued(gpus(1, 0, 0))
	for i := range model.MaxRefusals {
		b := noAccount(l.wantHost(j, hosts[i]))
		b.Reason += strings.Repeat(" and so on", 200)
		l.ok(b)
	}
	l.wantNoHost(j, "host00: no account on HOST00", "host09: no account on HOST09")
}

func TestSomeJobsFailAtTheirFirstRefusal(t *testing.T) {
	for name, report := range map[string]func(l *log) *command.JobFinish{
		"no-wait": func(l *log) *command.JobFinish {
			s := gpus(1, 0, 0)
			s.NoWait = true
			return noAccount(l.queued(s))
		},
		"copied files": func(l *log) *command.JobFinish {
			s := gpus(1, 0, 0)
			s.Files = true
			return noAccount(l.queued(s))
		},
		"consumed input": func(l *log) *command.JobFinish {
			b := noAccount(l.queued(gpus(1, 0, 0)))
			b.InputRead = true
			return b
		},
		"inside a hold": func(l *log) *command.JobFinish {
			hold := l.queued(model.JobSpec{Kind: model.KindHold, Selector: gpus(1, 0, 0).Selector, Submitter: "ann", MaxRuntimeS: 600})
			l.ok(started(hold, "i1"))
			return noAccount(l.queued(model.JobSpec{Hold: hold.Number, Command: []string{"true"}, Submitter: "ann"}))
		},
		"no such directory": func(l *log) *command.JobFinish { return noDirectory(l.queued(gpus(1, 0, 0))) },
	} {
		t.Run(name, func(t *testing.T) {
			l := workHosts(t, "a", "b")
			b := report(l)
			if j := l.ok(b).Jobs[0]; j.State != model.JobFailed || j.EndReason != b.Reason {
				t.Errorf("the job is %s: %s", j.State, j.EndReason)
			}
		})
	}
}

func TestAJobOnSeveralHostsReturnsWholeAfterARefusal(t *testing.T) {
	l := workHosts(t, "a", "b", "c")
	first := l.queued(gpus(1, 2, 0))
	l.ok(started(first, "i1"))
	l.refuse(l.wantHost(l.job(first.Number+1), "b"))
	first = l.wantJob(first.Number, model.JobRunning)
	kill := model.Kill{Reason: first.KillBy, Cause: first.KillCause}.Outcome()
	kill.JobRef = ref(first)
	l.ok(&command.JobFinish{Host: "a", Instance: "i1", Outcome: kill})
	for i, j := range l.m.View().Ranks(first) {
		l.wantHost(j, []string{"a", "c"}[i])
		if j.Refusals != 1 || j.RetriesUsed() != 0 {
			t.Fatalf("rank %d is %+v", i, j)
		}
	}
	l.wantNoHost(l.refuse(l.job(first.Number+1)), "fewer than 2 hosts", "b: no account", "c: no account")
}

func TestAllRanksFailWhenTooFewHostsAreLeft(t *testing.T) {
	l := workHosts(t, "a", "b", "c")
	l.block("c")
	first := l.refuse(l.queued(gpus(1, 2, 0)))
	second := l.job(first.Number + 1)
	kill := model.Kill{Reason: second.KillBy, Cause: second.KillCause}.Outcome()
	kill.JobRef = ref(second)
	l.ok(&command.JobFinish{Host: "b", Instance: "i1", Outcome: kill})
	l.wantWaitReason(first, WaitRefused, "a could not start it: no account")
	l.ok(&command.HostDrain{Host: "c"})
	for _, j := range l.m.View().Ranks(first) {
		l.wantNoHost(j, "a: no account", "c: it is drained")
		if j.ExitCode == nil {
			t.Errorf("rank %d has no exit code", j.Rank)
		}
	}
}

func TestABoundJobWaitsForTheHostThatHasRefusedIt(t *testing.T) {
	l := workHosts(t, "a", "b")
	j := l.run(l.queued(synced()))
	l.ok(exited(l.displace(j), "i1", 0))
	for range model.MaxRefusals + 1 {
		l.wantBound(l.refuse(l.wantHost(j, "a")), "a", "until that host has stored")
		dueMS, _ := l.m.View().SweepAtMS()
		l.advanceMS(dueMS - l.m.View().UptimeMS() - 1)
		l.ok(&command.Sweep{})
		l.wantWaitReason(j, WaitRefused, "no account")
		l.advanceMS(1)
		l.ok(&command.Sweep{})
	}
	l.lack("a", model.AbilityFiles)
	l.refuse(j)
	l.lack("a")
	l.wantHost(j, "a")
}

func TestTheQueueWaitsWhileItsOnlyHostHasAFullDisk(t *testing.T) {
	l := workHosts(t, "a")
	first := l.queued(gpus(1, 0, 0))
	queue := append([]*model.Job{first}, l.ok(submit(gpus(1, 0, 0), gpus(1, 0, 0))).Jobs...)
	refuseAll := func() {
		t.Helper()
		for range queue {
			j := l.placedOn("a")
			if j == nil {
				t.Fatal("a job does not try again")
			}
			l.ok(noRoomFor(j))
			l.wantWaitReason(j, WaitRefused, "a could not start it: no_room; it tries again when there is room")
		}
	}
	for pause := range int64(model.MaxRefusals + 2) { // also if the host never reports its disk
		refuseAll()
		l.advanceMS(min(pause+1, 10)*minuteMS - 1)
		l.ok(&command.Sweep{})
		l.wantJob(first.Number, model.JobQueued)
		if dueMS, _ := l.m.View().SweepAtMS(); dueMS != l.m.View().UptimeMS()+1 {
			t.Fatalf("pause %d ends at %d, and it is %d", pause, dueMS, l.m.View().UptimeMS())
		}
		l.advanceMS(1)
		l.ok(&command.Sweep{})
	}
	l.lack("a", model.AbilityFiles)
	refuseAll()
	if dueMS, due := l.m.View().SweepAtMS(); due {
		t.Errorf("the jobs try again at %d, although the host reports a full disk", dueMS)
	}
	l.lack("a")
	for j := l.placedOn("a"); j != nil; j = l.placedOn("a") {
		l.ok(exited(j, "i1", 0))
	}
	for _, j := range queue {
		l.wantJob(j.Number, model.JobSucceeded)
	}
}

func TestAllRanksWaitForAFullDisk(t *testing.T) {
	l := workHosts(t, "a", "b")
	l.lack("b", model.AbilityFiles)
	first := l.queued(gpus(1, 2, 0))
	l.ok(noRoomFor(l.wantHost(l.job(first.Number+1), "b")))
	first = l.job(first.Number)
	kill := model.Kill{Reason: first.KillBy, Cause: first.KillCause}.Outcome()
	kill.JobRef = ref(first)
	l.ok(&command.JobFinish{Host: "a", Instance: "i1", Outcome: kill})
	l.wantWaitReason(first, WaitRefused, "b could not start it: no_room")
	l.lack("b")
	l.wantHost(l.job(first.Number+1), "b")
}

func TestAJobFailsOnAFullDiskIfItsImageMayBeTheCause(t *testing.T) {
	l, s := workHosts(t, "a"), gpus(1, 0, 0)
	s.Image = "ubuntu"
	l.wantNoHost(l.ok(noRoomFor(l.queued(s))).Jobs[0], "a: no_room")
}

func TestARetryPrefersAnotherHost(t *testing.T) {
	l := workHosts(t, "a", "b")
	s := gpus(1, 0, 0)
	s.Retries = 2
	j := l.queued(s)
	l.ok(notStarted(l.wantHost(j, "a"), model.Outcome{Origin: model.OriginHost}))
	l.wantHost(j, "b")
	l.block("a")
	l.ok(notStarted(l.job(j.Number), model.Outcome{Origin: model.OriginHost}))
	l.wantHost(j, "b") // it does not wait for a
}

func TestAHostGetsNoJobsThatNeedWhatItLacks(t *testing.T) {
	image := gpus(1, 0, 0)
	image.Image = "ubuntu"
	for ability, specs := range map[model.Ability][2]model.JobSpec{model.AbilityFiles: {synced(), image}, model.AbilityContainers: {image, synced()}} {
		l := workHosts(t, "a")
		l.lack("a", ability)
		named := specs[0]
		named.Selector, named.Pinned, named.Count = "", l.m.View().DevicesOn("a")[0].ID, 0
		j := l.queued(specs[0])
		want := "a's disk is full"
		if ability == model.AbilityContainers {
			want = "a cannot start containers: trouble with containers"
		}
		l.wantWaitReason(j, WaitHostUnable, want)
		l.wantWaitReason(l.queued(named), WaitHostUnable, want)
		if start := l.m.View().Forecast(l.m.View().NowMS(), nil).StartOf(j); start.AtMS != 0 {
			t.Errorf("the job is expected at %+v", start)
		}
		l.ok(exited(l.wantHost(l.queued(specs[1]), "a"), "i1", 0))
		l.lack("a")
		l.wantHost(j, "a")
	}
}

// members returns an array of jobs for any GPU.
func members(n int) *command.JobEnqueue {
	b := seeds(n)
	b.Jobs[0].Selector = gpus(1, 0, 0).Selector
	return b
}

// failMembers lets the members that a host gets lack their directory, and returns their number.
func (l *log) failMembers(host string) (n int) {
	l.tb.Helper()
	for j := l.placedOn(host); j != nil && j.InArray(); j = l.placedOn(host) {
		l.ok(noDirectory(j))
		n++
	}
	return n
}

func TestAnArrayAvoidsAHostWithoutItsDirectory(t *testing.T) {
	batch := submit(slices.Repeat([]model.JobSpec{gpus(1, 0, 0)}, 24)...)
	for name, array := range map[string]*command.JobEnqueue{"template": members(24), "batch": batch} {
		for event, lose := range map[string]func(l *log){
			"is drained":   func(l *log) { l.ok(&command.HostDrain{Host: "b"}) },
			"has the same": func(l *log) { l.failMembers("b") },
		} {
			t.Run(name+", the other host "+event, func(t *testing.T) {
				l := workHosts(t, "a", "b")
				l.ok(array)
				if n := l.failMembers("a"); n != model.MaxMissing {
					t.Fatalf("%d members have failed", n)
				}
				if got := l.job(1).EndText(); got != "not started: host a: no such directory" {
					t.Errorf("a member has ended as %q", got)
				}
				l.wantWaitReason(l.job(24), WaitHostAvoided, "a: 3 jobs")
				l.ok(exited(l.wantHost(l.queued(gpus(1, 0, 0)), "a"), "i1", 0))
				lose(l)
				if l.placedOn("a") == nil {
					t.Fatal("the members wait for no host")
				}
			})
		}
	}
}

func TestAnArrayKeepsAHostOnWhichAMemberHasStarted(t *testing.T) {
	l := workHosts(t, "a", "b")
	l.ok(members(10))
	l.ok(exited(l.placedOn("a"), "i1", 1))
	if n := l.failMembers("a"); n != 8 {
		t.Errorf("%d members have failed after a start, want all that were left", n)
	}

	l = began(t)
	l.addGPUs("a", 2)
	l.addGPUs("b", 1)
	l.ok(members(10))
	l.failMembers("a")
	l.runningOn("a:g1")
	if l.placedOn("a") == nil {
		t.Error("the host is avoided after a start")
	}
}

func TestARefusedMemberKeepsItsTurnAndIsNoFailure(t *testing.T) {
	l := workHosts(t, "a", "b")
	array := members(3)
	array.AtOnce, array.MaxFails = 1, 1
	number := l.ok(array).Array.Number
	l.wantHost(l.refuse(l.job(number)), "b")
	l.wantArray(number, model.ArrayCounts{Queued: 2, Running: 1, Started: 1})
}

func TestAClaimEndsWhenItsHostLosesAnAbility(t *testing.T) {
	l := workHosts(t, "a")
	background := gpus(1, 0, 0)
	background.Preemptible = true
	l.ok(started(l.queued(background), "i1"))
	j := l.queued(synced())
	if len(j.Claim) == 0 {
		t.Fatal("the job has no claim")
	}
	l.lack("a", model.AbilityFiles)
	l.wantWaitReason(j, WaitHostUnable, "a's disk is full")
}

func TestAHostThatAJobDoesNotGetIsNotReservedForIt(t *testing.T) {
	l := began(t)
	for _, host := range []string{"a", "b"} {
		l.addGPUs(host, 2)
	}
	l.block("b")
	l.refuse(l.queued(gpus(2, 0, 0)))
	if r := l.m.View().Reservation(); r == nil || !slices.Equal(r.Devices, []string{"b:g0", "b:g1"}) {
		t.Errorf("the reservation is %+v", r)
	}
}

// A host withdraws the label of its engine while that does not respond.
func TestAHostWithoutTheLabelOfItsEngineIsNamed(t *testing.T) {
	l := workHosts(t, "a", "b")
	for _, host := range []string{"a", "b"} {
		l.ok(&command.LabelsReplace{Host: host, Instance: "i1", Source: model.Detected, Sets: []model.DeviceLabels{
			{Name: "gpu0", Labels: []model.KV{{Key: model.ContainerLabel, Value: "docker"}}},
		}})
	}
	l.lack("b", model.AbilityContainers)
	s := selecting(model.ContainerLabel)
	s.Image = "ubuntu"
	first := l.queued(s)
	l.wantWaitReason(l.queued(s), WaitHostUnable, "b cannot start containers: trouble with containers")
	l.wantNoHost(l.refuse(first), "a: no account", "b: trouble with containers")
}

func TestAnArrayAvoidsAHostWithoutItsAccount(t *testing.T) {
	l := workHosts(t, "a", "b")
	l.ok(members(24))
	refusals := 0
	for ; l.placedOn("a") != nil; refusals++ {
		l.refuse(l.placedOn("a"))
	}
	if refusals != model.MaxMissing {
		t.Errorf("%d members were refused, want %d", refusals, model.MaxMissing)
	}
	for range 24 {
		l.ok(exited(l.placedOn("b"), "i1", 0))
	}
}

func TestABoundJobIsReleasedFromAHostThatCannotStartItForADay(t *testing.T) {
	for name, c := range map[string]struct{ begin, repeat func(*log, *model.Job) }{
		"refusals": {func(*log, *model.Job) {}, func(l *log, j *model.Job) { l.refuse(j) }},
		"no room": {func(l *log, j *model.Job) {
			l.lack("a", model.AbilityFiles)
			l.refuse(j)
			l.advanceMS(hourMS)
			busy := l.block("a")
			l.lack("a") // the day begins again
			l.lack("a", model.AbilityFiles)
			l.ok(exited(busy, "i1", 0))
		}, func(*log, *model.Job) {}},
	} {
		t.Run(name, func(t *testing.T) {
			l := workHosts(t, "a", "b")
			j := l.run(l.queued(synced()))
			l.ok(exited(l.displace(j), "i1", 0))
			c.begin(l, j)
			for range 24 {
				c.repeat(l, j)
				l.wantBound(j, "a", "until that host has stored")
				l.advanceMS(hourMS)
				l.ok(&command.Sweep{})
			}
			c.repeat(l, j)
			l.ok(&command.Sweep{})
			l.wantHost(j, "b")
		})
	}
}
