package fsm

import (
	"fmt"
	"testing"

	"rcd/model"
)

const firstDigest, otherDigest = "sha256:aa", "sha256:bb"

func (l *log) startIn(number uint64, digest string) *model.Job {
	l.tb.Helper()
	start := started(l.job(number), "i1")
	start.UsedImage = &model.UsedImage{Digest: digest}
	l.ok(start)
	return l.job(number)
}

func (l *log) wantImage(number uint64, digest string, waits bool) {
	l.tb.Helper()
	v, j := l.m.View(), l.job(number)
	if v.ImageDigest(j) != digest || v.AwaitsImage(j) != waits {
		l.tb.Errorf("job %d must run %q and waits: %t; want %q and %t", number, v.ImageDigest(j), v.AwaitsImage(j), digest, waits)
	}
}

// imageArray submits four members to three hosts with one GPU each.
func imageArray(l *log, image string) {
	for _, host := range []string{"a", "b", "c"} {
		l.bundleHost(host, model.ProtocolRequeue)
	}
	array := seeds(4)
	array.Jobs[0].Image, array.Jobs[0].Selector = image, anyGPU
	l.ok(array)
}

func TestTheMembersOfAnArrayRunTheImageOfTheFirstThatStarts(t *testing.T) {
	l := began(t)
	imageArray(l, "lab/app")
	l.wantImage(1, "", false)
	l.wantImage(2, "", true)
	l.ok(endedAs(l.job(1), model.EndStartFailed))
	l.wantImage(2, "", false)
	l.wantImage(3, "", true)
	l.startIn(2, firstDigest)
	l.wantImage(3, firstDigest, false)
	l.wantImage(4, firstDigest, false)
	if same, other := l.startIn(3, firstDigest), l.startIn(4, otherDigest); same.KillRequested || !other.KillRequested {
		t.Errorf("killed in the same image: %t, and in another: %t", same.KillRequested, other.KillRequested)
	}
}

func TestMembersFindTheOnlyHostThatHasTheirImage(t *testing.T) {
	const hosts = model.MaxRefusals + 3
	for size, want := range map[int]int{2: hosts - 1, 3 * hosts: (hosts - 1) * model.MaxMissing} {
		l := began(t)
		for i := range hosts {
			l.bundleHost(fmt.Sprint("h", i), model.ProtocolRequeue)
		}
		array := seeds(size)
		array.Jobs[0].Image, array.Jobs[0].Selector = "lab/app", anyGPU
		l.ok(array)
		first, refusals := l.startIn(1, firstDigest), 0
		for v := l.m.View; len(v().AssignedMembers(1)) > 0; refusals++ {
			l.ok(notStarted(v().AssignedMembers(1)[0], model.Outcome{Origin: model.OriginHost, Refusal: model.RefusalImage}))
		}
		// Members that were placed before a host was avoided are refused too.
		if refusals < hosts-1 || refusals > want+hosts {
			t.Errorf("%d members: %d refusals, want about %d", size, refusals, want)
		}
		for number := range uint64(size - 1) {
			l.wantJob(number+2, model.JobQueued)
		}
		l.ok(endedAs(first, model.EndKilled))
		l.wantHost(l.job(2), first.Host)
	}
}

func TestMembersWaitForNoDigestIfItIsGivenOrCannotBeStored(t *testing.T) {
	l := began(t)
	imageArray(l, "lab/app@"+firstDigest)
	l.wantImage(2, "", false)

	l = beganAt(t, levelOneImage-1)
	imageArray(l, "lab/app")
	l.wantImage(2, "", false)
	l.startIn(1, firstDigest)
	l.wantImage(2, "", false)
}

func TestAllRanksAndAttemptsRunTheFirstImage(t *testing.T) {
	l := requeueHosts(t, "a", "b")
	s := requeueing(2)
	s.Image = "lab/app"
	l.queued(s)
	l.startIn(1, firstDigest)
	l.wantImage(2, firstDigest, false)
	l.ok(requeueOf(l.startIn(2, firstDigest)))
	for number := uint64(1); number <= 2; number++ {
		l.ok(endedAs(l.job(number), model.EndKilled))
	}
	for number := uint64(1); number <= 2; number++ {
		l.wantReturns(l.job(number), 1, 0)
		l.wantImage(number, firstDigest, false)
	}
}
