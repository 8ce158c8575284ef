package fsm

import (
	"fmt"
	"maps"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// wantCapacity compares the capacity of each host since a day, in hours.
func (l *log) wantCapacity(day int64, hours map[string]int64) {
	l.tb.Helper()
	want, total := map[string]int64{}, int64(0)
	for host, h := range hours {
		want[host] = h * hourMS
		total += h * hourMS
	}
	if got := l.m.View().Capacity(day*dayMS, l.stamp/nsPerMS); !maps.Equal(got.HostMS, want) || got.TotalMS != total || got.KnownFromMS != 0 {
		l.tb.Errorf("capacity since day %+d: %+v, want %v hours", day-today, got, hours)
	}
}

func TestCapacityIsTheTimeForWhichDevicesExisted(t *testing.T) {
	l := began(t)
	l.advanceMS((today+1)*dayMS - startOfTime + 15*hourMS)
	var gpus []model.DeviceSpec
	for i := range 32 {
		gpus = append(gpus, spec(fmt.Sprint("gpu", i), 0))
	}
	l.ok(register("box", "i1", gpus...))
	l.advanceMS(14 * hourMS) // 9 and 5 hours
	l.wantCapacity(0, map[string]int64{"box": 32 * 14})
	l.wantCapacity(today+2, map[string]int64{"box": 32 * 5})
	l.wantCapacity(today+3, nil)

	// A device that is no longer declared counts until its job ends, and a retired one keeps its past.
	j := l.queued(pinned("box:gpu31"))
	l.ok(register("box", "i1", gpus[:2]...))
	l.ok(register("far", "i2", gpus[0]))
	l.advanceMS(hourMS)
	l.ok(exited(j, "i1", 0))
	l.ok(&command.DeviceRetire{Device: "box:gpu1"})
	l.advanceMS(hourMS)
	l.ok(register("far", "i2", gpus[1]))
	l.ok(&command.DeviceRetire{Device: "far:gpu0"})
	l.advanceMS(48 * hourMS)
	l.wantCapacity(0, map[string]int64{"box": 32*14 + 3 + 49, "far": 50})
	l.wantCapacity(today+3, map[string]int64{"box": 31, "far": 31})
}

func TestDaysBeforeTheUpgradeHaveNoCapacity(t *testing.T) {
	l := boxAt(t, levelCapacity-1)
	l.advanceMS(hourMS)
	l.wantCapacity(today, nil)
	l.raiseTo(featureLevel)
	l.advanceMS((today+1)*dayMS - startOfTime + 2*hourMS)
	if got := l.m.View().Capacity(today*dayMS, l.stamp/nsPerMS); got.TotalMS != 0 || len(got.HostMS) != 0 || got.KnownFromMS != (today+1)*dayMS {
		t.Errorf("with the day of the upgrade: %+v", got)
	}
	l.wantCapacity(today+1, map[string]int64{"box": 2 * 3})
}
