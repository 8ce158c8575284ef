package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

const nineHoursMS, oneYearMS = 9 * 60 * minuteMS, 365 * dayMS

// bootWith begins an epoch with a clock that is ahead of the right time, and sets the time to it as a leader does.
func (l *log) bootWith(aheadMS int64) {
	l.tb.Helper()
	l.term++
	wallMS := l.stamp/nsPerMS + aheadMS
	l.ok(&command.EpochBegin{Node: "c1", WallMS: wallMS, Webhooks: true})
	l.ok(&command.ClockSet{WallMS: wallMS})
	l.ok(&command.JobPrune{Limit: 100})
	if now := l.m.View().NowMS(); now != wallMS {
		l.tb.Fatalf("cluster time is %d, want %d", now, wallMS)
	}
}

func (l *log) wantBilled(wantMS int64) {
	l.tb.Helper()
	v := l.m.View()
	rows, _ := v.UsageBetween(model.UsageByUser, 0, v.NowMS()+1, v.NowMS())
	if len(rows) != 1 || rows[0].DeviceMS != wantMS {
		l.tb.Fatalf("usage %+v, want %d ms", rows, wantMS)
	}
}

func TestAClockThatIsWrongForOneBootDeletesAndBillsNothing(t *testing.T) {
	for _, aheadMS := range []int64{nineHoursMS, oneYearMS, 5 * oneYearMS, -nineHoursMS, -5 * oneYearMS} {
		l := workHosts(t, "a")
		before := l.storedModel("1")
		l.ok(resultsReleaseOf(before))
		job := l.run(l.queued(synced()))
		startMS := l.m.View().NowMS()
		waiting := l.queued(pinned(l.job(job.Number).Devices[0]))

		l.bootWith(aheadMS)
		l.advanceMS(13 * secondMS)
		l.ok(endedAs(job, model.EndKilled))
		l.wantKeptResults("1!")
		l.wantBilled(13 * secondMS)

		l.bootWith(0)
		l.wantKeptResults("1!")
		l.wantBilled(13 * secondMS)
		if j := l.job(job.Number); j.StartedAtMS != startMS || j.FinishedAtMS != startMS+13*secondMS {
			t.Errorf("%d ms ahead: the job ran from %d to %d, want 13 s from %d", aheadMS, j.StartedAtMS, j.FinishedAtMS, startMS)
		}
		if got := l.job(before.Number).FinishedAtMS; got != before.FinishedAtMS {
			t.Errorf("%d ms ahead: the end of an earlier job has moved by %d ms", aheadMS, got-before.FinishedAtMS)
		}
		l.wantJob(waiting.Number, model.JobAssigned)

		l.advanceMS(l.m.View().KeepResultsMS() - 13*secondMS)
		l.ok(&command.JobPrune{})
		l.wantKeptResults("1!")
		l.advanceMS(1)
		l.ok(&command.JobPrune{})
		l.wantKeptResults("")
	}
}

func TestAClusterThatWasAlwaysAheadGetsTheRightTimes(t *testing.T) {
	l := workHosts(t, "a")
	j := l.storedModel("1")
	l.bootWith(-oneYearMS)
	if got := l.job(j.Number); got.FinishedAtMS != j.FinishedAtMS-oneYearMS || got.Work.Stored.AtMS != j.Work.Stored.AtMS-oneYearMS {
		t.Errorf("the job has ended at %d, want a year before %d", got.FinishedAtMS, j.FinishedAtMS)
	}
}

func TestAClockThatWasNeverSetDoesNotSetTheTime(t *testing.T) {
	l := workHosts(t, "a")
	nowMS := l.m.View().NowMS()
	for _, wallMS := range []int64{-1, 0, 20 * secondMS, nowMS - ClockToleranceMS + 1} {
		if l.ok(&command.ClockSet{WallMS: wallMS}); l.m.View().NowMS() != nowMS {
			t.Errorf("the clock %d has set the time", wallMS)
		}
	}
}

func TestManyShortOutagesDoNotDisplaceALongOne(t *testing.T) {
	l := workHosts(t, "a")
	l.storedModel("1")
	for i := range int64(2 * maxGaps) {
		l.advanceMS(secondMS)
		l.bootWith(oneYearMS + i*10*minuteMS)
	}
	l.wantKeptResults("1")
	if n := len(l.m.View().meta.Gaps); n != maxGaps {
		t.Errorf("%d gaps, want %d", n, maxGaps)
	}
}
