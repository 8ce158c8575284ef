package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// workstation returns a log with a display card beside two large ones.
func workstation(t *testing.T) *log {
	l := began(t)
	l.addCards("a", "4096M", "49140M", "49140M")
	return l
}

func TestOnlyJobsThatAskForADisplayCardGetIt(t *testing.T) {
	l := workstation(t)
	first := l.wantOn(l.queued(gpus(1, 0, 0)), "a:g1")
	pair := l.wantJob(l.queued(gpus(2, 0, 0)).Number, model.JobQueued)
	wantWords(t, l.waiting(pair.Number).reason(t, WaitDisplay).Message, "display card a:g0")
	for _, s := range []model.JobSpec{pinned("a:g0"), selecting("model=card of 4096M"), selecting("model in (card of 4096M,other)")} {
		l.finish(l.wantOn(l.queued(s), "a:g0"))
	}
	l.finish(first)
	l.wantOn(pair, "a:g1,a:g2")
	other := l.wantJob(l.queued(selecting("model!=other")).Number, model.JobQueued)
	l.ok(configured("smallest_first", 0))
	l.wantOn(other, "a:g0")
}

func TestTheRefusalOfAJobNamesTheDisplayCardThatItLacks(t *testing.T) {
	l := workstation(t)
	l.addCards("b", "4096M", "49140M", "49140M")
	for _, c := range []struct {
		spec  model.JobSpec
		words []string
	}{
		{gpus(3, 0, 0), []string{"display card a:g0", "-d a:g0,a:g1,a:g2"}},
		{gpus(3, 2, 0), []string{"display card a:g0", "fewer hosts"}},
		{selecting("vram<=8G"), []string{"display card a:g0", "-d a:g0"}},
		{gpus(4, 0, 0), []string{"the most on one host is 2"}},
	} {
		r := l.refused(command.NoMatchingDevice, &command.JobEnqueue{Jobs: []model.JobSpec{c.spec}})
		wantWords(t, r.Message, c.words...)
	}
}

func TestTheStartOfAJobForADisplayCardIsUnknownForThatReason(t *testing.T) {
	v := workstation(t).m.View()
	e, err := v.Explain(selecting("vram<=8G"), v.NowMS())
	if err != nil {
		t.Fatal(err)
	}
	wantWords(t, e.Start.Note, "only display cards")
}

func TestADisplayCardIsOrdinaryWhenTheLargeCardsAreGone(t *testing.T) {
	l := workstation(t)
	l.addCards("a", "4096M")
	l.wantOn(l.queued(gpus(1, 0, 0)), "a:g0")
}

func TestDisplayCardsBeginWithTheirLevelAndStopNoJob(t *testing.T) {
	l := beganAt(t, levelWeakCards-1)
	l.addCards("a", "4096M", "49140M")
	l.wantOn(l.queued(gpus(1, 0, 0)), "a:g1")
	running := l.wantOn(l.queued(gpus(1, 0, 0)), "a:g0")
	next, pair := l.queued(gpus(1, 0, 0)), l.queued(gpus(2, 0, 0))
	l.raiseTo(levelWeakCards)
	l.finish(l.wantOn(running, "a:g0"))
	l.wantJob(next.Number, model.JobQueued)
	wantWords(t, l.waiting(pair.Number).reason(t, WaitDisplay).Message, "a:g0")
	if r := l.m.View().Reservation(); r != nil {
		t.Errorf("the reservation %+v counts on the display card", r)
	}
}

func TestAJobLosesItsClaimOnACardThatBecomesADisplayCard(t *testing.T) {
	l := beganAt(t, levelWeakCards-1)
	l.addCards("a", "4096M", "49140M")
	l.queued(pinned("a:g1"))
	l.occupy("a:g0")
	j := l.queued(gpus(1, 0, 0))
	l.wantClaim(j, "a:g0")
	l.raiseTo(levelWeakCards)
	if claim := l.job(j.Number).Claim; claim != nil {
		t.Errorf("it still claims %v", claim)
	}
}

func TestSmallAndOldCardsComeLast(t *testing.T) {
	for level, first := range map[uint32]string{levelWeakCards - 1: "a:g0", featureLevel: "a:g2"} {
		l := beganAt(t, level)
		r := register("a", "i1",
			spec("g0", 0, "vram", "8188M", "compute_cap", "8.9"), spec("g1", 0, "vram", "11264M", "compute_cap", "7.0"),
			spec("g2", 0, "vram", "15360M", "compute_cap", "7.5"), spec("g3", 0, "vram", "24G", "gfx", "gfx1100"),
			spec("g4", 0, "vram", "32G", "compute_cap", "12.0"))
		l.ok(r)
		l.wantOn(l.queued(gpus(1, 0, 0)), first)
		if level == levelWeakCards {
			for _, want := range []string{"a:g3", "a:g4", "a:g0", "a:g1"} {
				l.wantOn(l.queued(gpus(1, 0, 0)), want)
			}
		}
	}
}

func TestASetOfMixedCardsComesBeforeEqualSmallOnes(t *testing.T) {
	l := began(t)
	l.addCards("a", "8188M", "8188M")
	l.addCards("b", "24G", "48G")
	l.wantOn(l.queued(gpus(2, 0, 0)), "b:g0,b:g1")
	l.wantOn(l.queued(gpus(2, 0, 0)), "a:g0,a:g1")
}
