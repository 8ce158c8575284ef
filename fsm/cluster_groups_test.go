package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// vision returns the command for the group of ann.
func vision(hosts ...string) *command.GroupSet {
	return &command.GroupSet{Name: "vision", SetMembers: true, Members: []string{"ann"}, SetHosts: true, Hosts: hosts}
}

func withoutGuests() *command.GroupSet {
	return &command.GroupSet{Name: "vision", SetGuests: true, NoGuests: true}
}

// loggedIn applies a submit with the token of its submitter.
func (l *log) loggedIn(b *command.JobEnqueue) command.Result {
	l.tb.Helper()
	return l.apply(encode(l.tb, command.Request{Scope: model.UserScope(b.Jobs[0].Submitter), ID: fmt.Sprint("own", l.index)}, b))[0]
}

// submitted is queued with the token of the submitter.
func (l *log) submitted(s model.JobSpec) *model.Job {
	l.tb.Helper()
	r := l.loggedIn(submit(s))
	if r.Code != command.OK {
		l.tb.Fatalf("refused: %s: %s", r.Code, r.Message)
	}
	return r.Jobs[0]
}

func (l *log) wantOn(j *model.Job, devices string) *model.Job {
	l.tb.Helper()
	if j = l.job(j.Number); !j.State.Active() || j.Device() != devices {
		l.tb.Fatalf("job %d is %s on %q, want %s", j.Number, j.State, j.Device(), devices)
	}
	return j
}

func wantWords(tb testing.TB, text string, words ...string) {
	tb.Helper()
	for _, word := range words {
		if !strings.Contains(text, word) {
			tb.Errorf("%q lacks %q", text, word)
		}
	}
}

func TestAChangeOfAGroupKeepsWhatItOmits(t *testing.T) {
	l := preemptHosts(t, "a")
	l.ok(vision("later", "a", "a"))
	l.ok(withoutGuests())
	l.ok(&command.GroupSet{Name: "vision", SetMembers: true, Members: []string{"eve", "bob"}})
	if got := fmt.Sprint(*restored(t, l.m).View().GroupOf("later")); got != "{vision [bob eve] [a later] true   []}" {
		t.Errorf("the group is %s", got)
	}
	l.refused(command.HostOfGroup, &command.GroupSet{Name: "nlp", SetHosts: true, Hosts: []string{"later"}})
	for _, b := range []*command.GroupSet{{Name: "a b"}, {Name: "-x"}, vision("a:g0"), vision(""), {Name: "nlp", SetMembers: true, Members: []string{"*"}}} {
		l.refused(command.BadRequest, b)
	}
	l.ok(&command.GroupRemove{Name: "vision"})
	l.refused(command.NotFound, &command.GroupRemove{Name: "vision"})
	l.wantOn(l.submitted(gpus(1, 0, 0)), "a:g0")
}

func TestOthersRunOnlyPreemptibleJobsOnTheHostsOfAGroup(t *testing.T) {
	l := twoGPUs(t)
	l.ok(vision("box"))
	for _, s := range []model.JobSpec{ofBob(gpus(1, 0, 0)), ofBob(pinned("box:gpu0")), ofBob(holdOf("box:gpu0", 60)), ofBob(keeping())} {
		r := l.loggedIn(submit(s))
		wantWords(t, r.Message, "vision", "--preemptible")
		if r.Code != command.HostOfGroup {
			t.Errorf("%+v: %q", s, r.Code)
		}
	}
	wantWords(t, l.refused(command.HostOfGroup, submit(gpus(1, 0, 0))).Message, "does not prove", "your own token")
	service := llm(inBackground(gpus(1, 0, 0)))
	service.Identity = model.UserScope("bob")
	l.refused(command.HostOfGroup, service)

	guest := l.running(l.submitted(inBackground(gpus(2, 0, 0))))
	member := l.submitted(gpus(1, 0, 0))
	l.advanceMS(secondMS)
	l.stopVictims()
	l.wantOn(member, "box:gpu0")

	l.ok(withoutGuests())
	l.ok(exited(l.running(l.job(member.Number)), "i1", 0))
	wantCodes(t, l.waiting(guest.Number).reasons, WaitGroup)
	if r := l.loggedIn(submit(inBackground(gpus(1, 0, 0)))); r.Code != command.HostOfGroup {
		t.Errorf("a guest: %q", r.Code)
	}
}

func TestAJobPrefersOwnThenCommonThenBorrowedHosts(t *testing.T) {
	l := preemptHosts(t, "a", "b", "c")
	l.ok(vision("c"))
	l.ok(&command.GroupSet{Name: "nlp", SetHosts: true, Hosts: []string{"a"}})
	s := gpus(2, 0, 0)
	s.Preemptible = true
	for _, want := range []string{"c:g0,c:g1", "b:g0,b:g1", "a:g0,a:g1"} {
		l.wantOn(l.submitted(s), want)
	}
}

func TestAChangeOfAGroupStopsNoJobAndLetsNoneStay(t *testing.T) {
	l := twoGPUs(t)
	service := l.serving(llm(ofBob(gpus(1, 0, 0))))
	j := l.running(l.queued(ofBob(keeping())))
	l.ok(vision("box"))
	if got := l.m.View().Foreign(l.m.View().Group("vision")); len(got) != 2 || got[0].KillRequested || got[1].KillRequested {
		t.Fatalf("the foreign jobs are %+v", got)
	}
	l.refused(command.NotExtendable, &command.LeaseExtend{Job: j.Number, MaxRuntimeS: 2 * hourS, Admin: true})
	l.ok(exited(j, "i1", 1))
	wantWords(t, l.job(j.Number).NotKept, "vision")
	l.ok(exited(service, "i1", 1))
	l.endPause()
	wantCodes(t, l.waiting(l.llmJob(model.JobQueued).Number).reasons, WaitGroup)
}

func TestAChangeOfAGroupDropsForbiddenClaims(t *testing.T) {
	l := preemptHosts(t, "a", "b")
	l.ok(vision())
	hold := l.fail(l.running(l.queued(keeping())))
	takeover := l.repeat(hold, keeping())
	l.occupy("a:g1", "b:g0", "b:g1")
	claimant := l.queued(pinned("a:g1"))
	l.wantClaim(claimant, "a:g1")
	l.ok(vision("a"))
	l.wantClaim(claimant)
	l.wantClaim(takeover, "b:g0")
}

func TestOnlyAJobThatMayUseADeviceEndsItsIdleJobOrService(t *testing.T) {
	l := workHosts(t, "box", "far")
	l.queued(pinned("far:gpu0"))
	service := l.serving(serviceOf("llm", gpus(1, 0, 0)))
	l.ok(vision("box"))
	l.submitted(ofBob(gpus(1, 0, 0)))
	l.advanceMS(hourMS)
	l.ok(unused(hourMS, service))
	l.wantService("llm", model.ServiceReady)
	l.submitted(gpus(1, 0, 0))
	l.ok(unused(hourMS, service))
	l.wantService("llm", model.ServiceSleeping)
}

func TestARefusedJobDoesNotWaitForAForeignHost(t *testing.T) {
	l := workHosts(t, "box", "far")
	l.ok(vision("far"))
	j := l.queued(ofBob(gpus(1, 0, 0)))
	b := exited(j, "i1", -1)
	b.End, b.Refusal = model.EndStartFailed, model.RefusalAccount
	l.ok(b)
	wantWords(t, l.wantJob(j.Number, model.JobFailed).EndReason, "vision")
}

func TestARefusedJobFailsWhenARuleTakesItsLastHost(t *testing.T) {
	for cause, rule := range map[string]any{"vision": vision("far"), "hard limit": atMost(0)} {
		for level, want := range map[uint32]model.JobState{levelRulesSettle - 1: model.JobQueued, levelRulesSettle: model.JobFailed} {
			l := beganAt(t, level)
			l.bundleHost("box", model.ProtocolResults)
			l.bundleHost("far", model.ProtocolResults)
			j := l.queued(ofBob(gpus(1, 0, 0)))
			l.queued(gpus(1, 0, 0)) // occupies far
			b := exited(j, "i1", -1)
			b.End, b.Refusal = model.EndStartFailed, model.RefusalAccount
			l.ok(b)
			l.ok(vision()) // a change that takes no host
			l.wantJob(j.Number, model.JobQueued)
			l.ok(rule)
			j = l.wantJob(j.Number, want)
			if want == model.JobFailed {
				wantWords(t, j.EndReason, "box", cause)
			}
		}
	}
}

// refusedAndPreempting returns a job that box has refused, and that claims the only device of far.
func refusedAndPreempting(t *testing.T) (l *log, j *model.Job, device string) {
	l = workHosts(t, "box", "far")
	victim := pinned(l.m.View().DevicesOn("far")[0].ID)
	victim.Preemptible = true
	l.running(l.queued(victim))
	j = l.queued(ofBob(gpus(1, 0, 0)))
	l.refuse(j)
	l.wantClaim(j, victim.Pinned)
	return l, j, victim.Pinned
}

func TestALoweredLimitSparesARefusedJobThatIsPreempting(t *testing.T) {
	l, j, device := refusedAndPreempting(t)
	l.ok(atMost(0))
	l.wantClaim(j, device)
	l.stopVictims()
	l.wantOn(j, device)
}

func TestARefusedJobFailsWhenItLosesItsClaimOnItsLastHost(t *testing.T) {
	l, j, _ := refusedAndPreempting(t)
	l.ok(&command.HostDrain{Host: "far"})
	l.wantNoHost(j, "box", "far")
}

func TestAJobThatIsBoundToAForbiddenHostSaysSo(t *testing.T) {
	l := workHosts(t, "a", "b")
	j := l.run(l.queued(synced()))
	other := l.displace(j)
	l.ok(vision("a"))
	l.ok(exited(other, "i1", 0))
	l.wantBound(j, "a", "group vision")
}

// teamBody returns a change of the groups or the limits.
func (s *stream) teamBody() any {
	switch s.c.upTo(6) {
	case 0:
		return &command.GroupRemove{Name: pick(s, "x", "y")}
	case 1, 2:
		return &command.QuotaSet{User: pick(s, "*", "ann", "bob"), KeepDevices: true, SetMax: true, Max: pick[int64](s, 0, 1, 2, 2, 3, 4), MaxOff: s.one(5)}
	}
	return &command.GroupSet{
		Name: pick(s, "x", "y"), SetMembers: s.one(2), Members: []string{pick(s, "ann", "bob")},
		SetHosts: s.one(2), Hosts: []string{s.host()}, SetGuests: s.one(2), NoGuests: s.one(3),
	}
}

// stepWithTeams applies an entry about groups, limits and full GPUs, a submit of a member, or any other entry.
func (s *stream) stepWithTeams() {
	switch n := s.c.upTo(20); {
	case n == 0:
		s.l.many(s.teamBody(), s.serviceBody())
	case n == 1:
		if d := s.l.device(s.device()); d != nil {
			set := model.DeviceLabels{Name: d.Name, Labels: kvs(pick(s, model.FullLabel, "other", "other"), "python", "vram", pick(s, "24G", "80G"))}
			s.l.one(&command.LabelsReplace{Host: d.Host, Instance: s.instance(d.Host), Source: model.Detected, Sets: []model.DeviceLabels{set}})
		}
	case n < 5:
		b := submit(model.JobSpec{
			Selector: "!zz", Command: []string{"true"}, Submitter: pick(s, "ann", "bob"), Preemptible: s.one(3),
			Count: pick[uint32](s, 1, 1, 2), Hosts: pick[uint32](s, 1, 1, 1, 2), MaxRuntimeS: pick[int64](s, 0, 60, 600),
		})
		s.l.loggedIn(b)
	default:
		s.stepWithServices()
	}
}

// checkPlacements fails if the last entry has placed a job against a group.
func (l *log) checkPlacements(before *View) {
	v := l.m.View()
	for _, e := range l.events {
		j := v.Job(e.Job)
		if e.Kind != command.EventJobPlaced || j == nil || j.Hold != 0 || j.Kind == model.KindCopy {
			continue
		}
		if v.accessOf(j, e.Host) == model.AccessNone && before.accessOf(j, e.Host) == model.AccessNone {
			l.tb.Fatalf("index %d: job %d is placed on the foreign host %s", l.index, j.Number, e.Host)
		}
	}
}

// TestLawsHoldWithTeams applies random streams with groups, hard limits and full GPUs. A second machine often restores
// a snapshot, and must decide the same.
func TestLawsHoldWithTeams(t *testing.T) {
	const rounds, entries = 6, 400
	seed, seen := seedOf(t), map[WaitCode]int{}
	for round := range uint64(rounds) {
		s := drawStream(t, seeded{rand.New(rand.NewPCG(seed, 74+round))}, 3, command.LevelGroups, entries)
		l := s.l
		l.ok(configured("preempt_after_ms", 0))
		s.adjust = s.addResults
		for range 8 {
			b := s.register()
			s.adjust(b)
			l.many(b, s.teamBody())
		}
		other := restored(t, l.m)
		for i := range entries {
			l.entries = nil
			before := l.m.View()
			s.stepWithTeams()
			l.checkPlacements(before)
			for _, e := range l.entries {
				if _, _, err := other.Apply(e.index, e.term, e.data); err != nil {
					t.Fatal(err)
				}
			}
			if other.Digest() != l.m.Digest() {
				t.Fatalf("round %d, index %d: the digest is %s, and %s after a snapshot", round, l.index, l.m.Digest(), other.Digest())
			}
			if i%10 != 0 {
				continue
			}
			other = restored(t, l.m)
			v := l.m.View()
			v.Forecast(v.NowMS(), nil)
			for _, j := range slices.Collect(v.Queued()) {
				reasons := l.m.View().WaitingAt(j.Number, v.NowMS())
				if len(reasons) == 0 {
					t.Fatalf("round %d, index %d: job %d waits without a reason", round, l.index, j.Number)
				}
				seen[reasons[0].Code]++
			}
		}
	}
	for _, code := range []WaitCode{WaitLimit, WaitGroup, WaitDeviceFull} {
		if seen[code] == 0 {
			t.Errorf("no job waited with %s: %v", code, seen)
		}
	}
}
