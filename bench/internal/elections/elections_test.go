package elections

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/bench/internal/system"
)

func TestGoalsCompareTheMediansOfCompleteRows(t *testing.T) {
	for _, test := range []struct {
		name, fault string
		peer        system.Name
		sync        time.Duration
		own         []int // in ms; the peer's samples take 1,000 ms
		want        string
		ratioGoal   bool
	}{
		{"within three times etcd", "killed", system.NameEtcd, 0, []int{2000, 4000, 3000}, "goal met: killed, sync 0s: rc / etcd is 3,", true},
		{"slower than that", "restart", system.NameEtcd, 0, []int{100, 3100, 3200}, "goal MISSED: restart, sync 0s: rc / etcd is 3.1,", true},
		{"paused leader", "paused", system.NameEtcd, 0, []int{4000, 4000, 4500}, "| 4,000 ms (4,500) | 1,000 ms (1,000) | 4.00 |", false},
		{"slower than the other build", "paused", nameOther, 0, []int{1200, 1200, 1200}, "goal MISSED: paused, sync 0s: rc / other build is 1.2,", true},
		{"failed sample", "killed", system.NameEtcd, 0, []int{100, 100}, "| only 2 of 3 samples | 1,000 ms (1,000) |  |", false},
		{"one slow sample", "killed", nameOther, 100 * time.Millisecond, []int{1, 1, 12_000}, "goal MISSED: sync 100ms: rc's slowest sample in seconds is 12, goal at most 11", false},
	} {
		t.Run(test.name, func(t *testing.T) {
			o := Options{Syncs: []time.Duration{test.sync}, Faults: []string{test.fault}, Samples: 3}
			systems := []system.Name{system.NameRC, test.peer}
			trials := plan(o, systems)
			for _, tr := range trials {
				if tr.system == test.peer {
					tr.times[test.fault] = time.Second
				} else if tr.sample <= len(test.own) {
					tr.times[test.fault] = time.Duration(test.own[tr.sample-1]) * time.Millisecond
				}
			}
			got := describe(o, systems, trials)
			if !strings.Contains(got, test.want) || strings.Contains(got, "rc / ") != test.ratioGoal {
				t.Errorf("want %q, with a goal for the ratio: %v; got\n%s", test.want, test.ratioGoal, got)
			}
		})
	}
}

func TestOnlyTrialsWithSlowDisksOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{Syncs: []time.Duration{time.Millisecond, 70 * time.Millisecond}, Samples: 5}
		var mu sync.Mutex
		var running, finished int
		most := map[time.Duration]int{}
		runAll(t.Context(), plan(o, []system.Name{system.NameRC}), 3, func(tr *trial) {
			mu.Lock()
			running++
			most[tr.sync] = max(most[tr.sync], running)
			mu.Unlock()
			time.Sleep(time.Minute)
			mu.Lock()
			running--
			finished++
			mu.Unlock()
		})
		if finished != 10 || most[o.Syncs[0]] != 1 || most[o.Syncs[1]] != 3 {
			t.Errorf("%d of 10 trials finished, with at most %v at a time; want 1 on fast disks and 3 on slow ones", finished, most)
		}
	})
}

func TestSyncDelaysNeedAUnitAndAreSorted(t *testing.T) {
	want := []time.Duration{0, 70 * time.Millisecond}
	if got, err := ParseSyncs("70ms,0,70ms"); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, error %v; want %v", got, err, want)
	}
	for _, text := range []string{"", "70", "-1ms", "70s"} {
		if _, err := ParseSyncs(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
