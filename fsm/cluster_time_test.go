package fsm

import (
	"reflect"
	"slices"
	"strings"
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
		l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "keep_results_ms", Value: 30 * dayMS}}})
		before := l.lastCopy("1")
		job := l.run(l.queued(synced()))
		startMS := l.m.View().NowMS()
		waiting := l.queued(pinned(l.job(job.Number).Devices[0]))

		l.bootWith(aheadMS)
		l.advanceMS(13 * secondMS)
		l.ok(endedAs(job, model.EndKilled))
		l.wantRetainedResults("1!")
		l.wantBilled(13 * secondMS)

		l.bootWith(0)
		l.wantRetainedResults("1!")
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
		l.wantRetainedResults("1!")
		l.advanceMS(1)
		l.ok(&command.JobPrune{})
		l.wantRetainedResults("")
	}
}

func TestACorrectedClockDoesNotUseUpTheTimeForKeptDevices(t *testing.T) {
	l := workHosts(t, "a")
	spec := synced()
	spec.MaxRuntimeS, spec.KeepS = 3600, 600
	job := l.run(l.queued(spec))
	l.ok(&command.ClockSet{WallMS: l.m.View().NowMS() + nineHoursMS})
	l.ok(exited(job, "i1", 1))
	if j := l.job(job.Number); j.KeptBy == 0 {
		t.Errorf("the devices are not kept: %q", j.NotKept)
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
		l.ok(&command.ClockSet{WallMS: wallMS})
		if l.m.View().NowMS() != nowMS {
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
	l.wantRetainedResults("1")
	if n := len(l.m.View().meta.Gaps); n != maxGaps {
		t.Errorf("%d gaps, want %d", n, maxGaps)
	}
}

func TestAChangeOfTheLeaderKeepsTheTimeOfAnIdleLog(t *testing.T) {
	for _, outageMS := range []int64{0, oneYearMS} {
		l := workHosts(t, "a")
		job := l.run(l.queued(synced()))
		ledUntilMS := l.m.View().NowMS() + 4*minuteMS
		l.term++
		l.ok(&command.EpochBegin{Node: "c2", WallMS: ledUntilMS + outageMS, LedUntilMS: ledUntilMS, Webhooks: true})
		l.ok(endedAs(job, model.EndKilled))
		l.wantBilled(4 * minuteMS)
	}
}

// notClusterTimes are the fields in milliseconds that are uptimes or durations, but whose names do not say so.
var notClusterTimes = strings.Fields(`
	Job.QueueAtMS Job.StartByMS Job.EndByMS JobSpec.StartWithinMS Preemption.AtMS Preemption.SinceMS Victim.StartMS
	Device.FreeByMS Device.ClaimedUntilMS Device.HandOverAtMS Service.FailingSinceMS Service.CorrectByMS Turn.SinceMS Token.TTLMS
	GPUUse.MeasuredMS GPUUse.IdleMS Usage.DeviceMS Usage.BackgroundMS Serves.YieldAfterMS Serves.IdleMS
	Work.StoredProgressMS Run.ProgressMS Version.ProgressMS WorkNote.LostMS WorkNote.RestLostMS`)

// eachMS calls visit with the fields in milliseconds of a value. It gives each pointer and slice an element.
func eachMS(v reflect.Value, visit func(name string, field reflect.Value)) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		eachMS(v.Elem(), visit)
	case reflect.Slice:
		if v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		eachMS(v.Index(0), visit)
	case reflect.Struct:
		for field, value := range v.Fields() {
			if strings.HasSuffix(field.Name, "MS") && value.CanInt() {
				visit(v.Type().Name()+"."+field.Name, value)
			} else if field.IsExported() {
				eachMS(value, visit)
			}
		}
	}
}

// checkMover checks that change moves exactly the cluster times in a copy of a row. It returns the type of the row.
func checkMover[V any](t *testing.T, change func(*V)) string {
	var old V
	eachMS(reflect.ValueOf(&old), func(_ string, field reflect.Value) { field.SetInt(7) })
	row := old
	change(&row)
	eachMS(reflect.ValueOf(&row), func(name string, field reflect.Value) {
		other := strings.HasSuffix(name, "UptimeMS") || slices.Contains(notClusterTimes, name)
		if moved := field.Int() != 7; moved == other {
			t.Errorf("%s in %T: moved is %v; add it either to mover or to notClusterTimes", name, row, moved)
		}
	})
	eachMS(reflect.ValueOf(&old), func(name string, field reflect.Value) {
		if field.Int() != 7 {
			t.Errorf("%s has changed in the old %T", name, old)
		}
	})
	return reflect.TypeFor[V]().Name()
}

func TestClockSetMovesEveryClusterTime(t *testing.T) {
	m := &mover{to: func(atMS int64) int64 { return atMS + 1 }}
	checked := []string{
		checkMover(t, m.job), checkMover(t, m.lease), checkMover(t, m.device), checkMover(t, m.agent), checkMover(t, m.service),
		checkMover(t, m.sheet), checkMover(t, m.member), checkMover(t, m.webhook), checkMover(t, m.token), checkMover(t, m.audit),
		checkMover(t, m.problem), checkMover(t, m.person), checkMover(t, func(*model.Issuer) {}),
		checkMover(t, func(*model.Request) {}), checkMover(t, func(*model.Quota) {}), checkMover(t, func(*model.Usage) {}),
		checkMover(t, func(*model.BackupPart) {}), checkMover(t, func(*model.Array) {}), checkMover(t, func(*model.Turn) {}),
		checkMover(t, func(*model.Group) {}), checkMover(t, func(*revokedName) {}),
	}
	for field := range reflect.TypeFor[View]().Fields() {
		name := field.Type.Name()
		if strings.HasPrefix(name, "table[") && !slices.Contains(checked, name[strings.LastIndex(name, ".")+1:len(name)-1]) {
			t.Errorf("the times in the table %s are not checked", field.Name)
		}
	}
}
