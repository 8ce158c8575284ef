package fsm

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// pauseUsers reports all users whose unfetched results fill a host's disk.
func (l *log) pauseUsers(host string, users ...string) {
	l.tb.Helper()
	l.replaceLabels(host, model.PausedUsersLabels(users))
}

func (l *log) replaceLabels(host string, labels map[string]string) {
	l.tb.Helper()
	set := model.DeviceLabels{Name: "gpu0"}
	for key, value := range labels {
		set.Labels = append(set.Labels, model.KV{Key: key, Value: value})
	}
	l.ok(&command.LabelsReplace{Host: host, Instance: "i1", Source: model.Detected, Sets: []model.DeviceLabels{set}})
}

func refusedForResults(j *model.Job) *command.JobFinish {
	return notStarted(j, model.Outcome{Origin: model.OriginHost, Refusal: model.RefusalUnfetched})
}

func syncedBy(user string) model.JobSpec {
	s := synced()
	s.Submitter = user
	return s
}

func TestASweepThatOutgrowsItsHostWaitsEachTimeWhileColleaguesRun(t *testing.T) {
	const ann = "Lee, Ann"
	l := hostsThatServe(t, "a")
	var sweep []*model.Job
	for range model.MaxRefusals + 2 {
		sweep = append(sweep, l.queued(syncedBy(ann)))
	}
	last := sweep[len(sweep)-1]
	for _, member := range sweep {
		j := l.wantHost(member, "a")
		if !l.m.View().HostMayPause(j) {
			t.Fatalf("the host may not refuse job %d", j.Number)
		}
		l.pauseUsers("a", ann) // the report arrives too late for this member
		l.ok(refusedForResults(j))
		l.wantWaitReason(member, WaitUserPaused, "unfetched results fill the disk of a; fetch or delete them")
		l.wantWaitReason(last, WaitUserPaused, "Lee, Ann's unfetched results")

		withoutFiles := gpus(1, 0, 0)
		withoutFiles.Submitter = ann
		for _, s := range []model.JobSpec{syncedBy("bob"), withoutFiles} {
			l.ok(exited(l.wantHost(l.queued(s), "a"), "i1", 0))
		}
		l.pauseUsers("a")
		l.ok(exited(l.wantHost(member, "a"), "i1", 0))
	}
	for _, member := range sweep {
		if j := l.wantJob(member.Number, model.JobSucceeded); j.Refusals != 1 {
			t.Errorf("job %d was refused %d times, want once", j.Number, j.Refusals)
		}
	}
}

func TestAJobNeverFailsBecauseOfUnfetchedResults(t *testing.T) {
	var hosts []string
	for i := range model.MaxRefusals + 1 {
		hosts = append(hosts, fmt.Sprint("h", i))
	}
	l := hostsThatServe(t, hosts...)
	j := l.queued(synced())
	for range 3 { // the hosts pause nobody, so only the timer lets the job try again
		for range hosts {
			l.ok(refusedForResults(l.wantJob(j.Number, model.JobAssigned)))
		}
		l.wantWaitReason(j, WaitRefused, "it tries again when there is room")
		l.advanceMS(maxRefusalPauseMS)
		l.ok(&command.Sweep{})
	}
	l.wantJob(j.Number, model.JobAssigned)
}

func TestAJobThatDidNotFitStartsAsSoonAsItsHostHasRoom(t *testing.T) {
	l := hostsThatServe(t, "a")
	j := l.queued(synced())
	for range 2 {
		l.ok(refusedForResults(l.wantJob(j.Number, model.JobAssigned)))
		l.replaceLabels("a", model.AwaitsRoomLabels(true))
		l.wantJob(j.Number, model.JobQueued)
		l.replaceLabels("a", model.AwaitsRoomLabels(false))
	}
	l.wantJob(j.Number, model.JobAssigned)
}

func TestAJobThatIsTooLargeForEachHostGetsNoSecondTry(t *testing.T) {
	l := hostsThatServe(t, "a")
	j := l.queued(synced())
	l.ok(noRoomFor(j))
	l.wantNoHost(j, "a: no_room")
}

func TestAPausedUsersJobRunsOnAnotherHost(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	l.pauseUsers("a", "ann")
	l.pauseUsers("b", "bob")
	l.wantHost(l.queued(syncedBy("ann")), "b")
}

func TestAJobThatIsPinnedToAHostIsNotPaused(t *testing.T) {
	l := workHosts(t, "a", "b")
	j := l.run(l.queued(syncedBy("ann")))
	other := l.displace(j)
	l.ok(tooLarge(j))
	if host := l.job(j.Number).BoundTo(); host != "a" {
		t.Fatalf("the job is pinned to %q, want a", host)
	}
	l.pauseUsers("a", "ann")
	l.ok(exited(other, "i1", 0))
	if l.m.View().HostMayPause(l.wantHost(j, "a")) {
		t.Error("the host may refuse the job")
	}
}

func TestANoWaitJobOfAPausedUserSaysWhatToFetch(t *testing.T) {
	l := hostsThatServe(t, "a")
	l.pauseUsers("a", "ann")
	s := syncedBy("ann")
	s.NoWait = true
	for _, paused := range []bool{true, false} {
		r := l.one(submit(s))
		for _, text := range []string{r.Explanation().String(), r.Jobs[0].EndReason} {
			if r.Code != command.NotPlaced || r.UserPaused != paused || strings.Contains(text, "rc files --unfetched") != paused {
				t.Errorf("got %q with UserPaused %t, want %t", text, r.UserPaused, paused)
			}
		}
		l.queued(syncedBy("bob")) // from then on, the GPU is simply busy
	}
}

func TestHostsPauseNobodyAtLevel10(t *testing.T) {
	l := servingAtLevel10(t, "a")
	l.pauseUsers("a", "ann")
	j := l.wantHost(l.queued(syncedBy("ann")), "a")
	if v := l.m.View(); v.HostMayPause(j) || slices.Contains(v.PausedUsers("a"), "ann") {
		t.Error("the host pauses ann")
	}
	l.ok(refusedForResults(j))
	l.wantNoHost(j, "a: unfetched_results")
}

func TestAWaitingJobNamesTheUserWithTheMostUnfetchedResults(t *testing.T) {
	withZoe := func(labels map[string]string) map[string]string {
		maps.Copy(labels, model.MostUnfetchedLabels("zoe"))
		return labels
	}
	t.Run("paused", func(t *testing.T) {
		l := hostsThatServe(t, "a")
		l.replaceLabels("a", withZoe(model.PausedUsersLabels([]string{"bob", "zoe"})))
		l.wantWaitReason(l.queued(syncedBy("bob")), WaitUserPaused, "zoe's unfetched results fill the disk of a, so bob is paused there too; fetch or delete bob's own")
		s := syncedBy("bob")
		s.NoWait = true
		if got := l.one(submit(s)).Message; !strings.HasPrefix(got, "zoe's") {
			t.Errorf("a no-wait job is refused with %q, want zoe", got)
		}
	})
	t.Run("refused", func(t *testing.T) {
		l := hostsThatServe(t, "a")
		j := l.queued(syncedBy("bob"))
		l.ok(refusedForResults(l.wantJob(j.Number, model.JobAssigned)))
		l.replaceLabels("a", withZoe(model.AwaitsRoomLabels(true)))
		l.wantWaitReason(j, WaitRefused, "zoe has the most unfetched results on a; if bob has unfetched results there")
		listsBoth := func(r WaitReason) bool { return slices.Equal(r.Unfetched, []string{"zoe", "bob"}) }
		if reasons := l.m.View().WaitingAt(j.Number, 0); !slices.ContainsFunc(reasons, listsBoth) {
			t.Errorf("the reasons are %+v, want the results of zoe and then bob", reasons)
		}
	})
	t.Run("full", func(t *testing.T) {
		l := hostsThatServe(t, "a")
		l.replaceLabels("a", withZoe(model.Inability{Ability: model.AbilityFiles, Detail: "full"}.Labels()))
		l.wantWaitReason(l.queued(syncedBy("bob")), WaitHostUnable, "zoe has the most unfetched results on a")
	})
}
