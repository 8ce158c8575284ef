package main

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm"
)

var traces = flag.Int("bench.queue", 0, "how many traces of each workload to replay; 0 replays none")

const (
	traceJobs    = 10_000
	traceUsers   = 20
	traceLoad    = 0.8 // requested device time as a share of the available one
	traceDevices = 64

	neverMS = math.MaxInt64
)

// traceHosts are the numbers of devices of the hosts.
var traceHosts = [...]int{8, 8, 6, 6, 6, 6, 6, 6, 6, 6}

// group is a column of the table of waits.
type group int

const (
	oneDevice group = iota
	partOfHost
	wholeHost
	severalHosts
	arrayMember
)

var groupNames = [...]string{"1 GPU", "2 to 6 GPUs", "7 or 8 GPUs", "2 hosts", "in an array"}

// traceJob is a job with its real runtime. A replay sets startMS.
type traceJob struct {
	user                         string
	group                        group
	perHost, hosts               int
	limitS                       int64 // 0: none
	submitMS, runtimeMS, startMS int64
}

func (j *traceJob) workMS() int64 { return j.runtimeMS * int64(j.perHost*j.hosts) }

// workload is a kind of trace.
type workload struct {
	name   string
	limits bool    // jobs have time limits, which are one to three times their runtime
	arrays float64 // the share of the jobs that arrays with as much work replace
}

var workloads = []workload{{"limits", true, 0}, {"no limits", false, 0}, {"arrays", true, 0.4}}

// trace returns the jobs by submission. The workloads with the same seed have the same jobs, except for arrays.
func (w workload) trace(seed uint64) (jobs []*traceJob) {
	r := rand.New(rand.NewPCG(seed, 0))
	var workMS, replacedMS int64
	for range traceJobs {
		j := drawJob(r)
		workMS += j.workMS()
		if r.Float64() < w.arrays {
			replacedMS += j.workMS()
		} else {
			jobs = append(jobs, j)
		}
	}
	lengthMS := int64(float64(workMS) / traceLoad / traceDevices)
	for _, j := range jobs {
		j.submitMS = r.Int64N(lengthMS)
	}
	for n := 0; replacedMS > 0; n++ {
		for _, j := range drawArray(r, fmt.Sprint("search", n%2), r.Int64N(lengthMS)) {
			jobs = append(jobs, j)
			replacedMS -= j.workMS()
		}
	}
	if !w.limits {
		for _, j := range jobs {
			j.limitS = 0
		}
	}
	slices.SortStableFunc(jobs, func(a, b *traceJob) int { return cmp.Compare(a.submitMS, b.submitMS) })
	return jobs
}

// drawJob returns a job of a lab, in which user n has 1/n of the jobs of the first. The runtimes are log-normal with a
// median of one hour, and at most seven days.
func drawJob(r *rand.Rand) *traceJob {
	user := r.IntN(traceUsers)
	for r.IntN(user+1) != 0 {
		user = r.IntN(traceUsers)
	}
	runtimeS := min(3600*math.Exp(1.5*r.NormFloat64()), 7*24*3600)
	j := &traceJob{
		user: fmt.Sprint("user", user), perHost: 1, hosts: 1,
		runtimeMS: int64(runtimeS * 1000), limitS: int64(math.Ceil(runtimeS * (1 + 2*r.Float64()))),
	}
	switch percent := r.IntN(100); {
	case percent >= 95:
		j.group, j.perHost, j.hosts = severalHosts, 6, 2
	case percent >= 80:
		j.group, j.perHost = partOfHost, 2+r.IntN(7)
		if j.perHost > 6 {
			j.group = wholeHost
		}
	}
	return j
}

// drawArray returns 100 to 1,000 jobs for one device. Their runtimes differ by up to a fifth from that of the array,
// which is from 20 minutes to 4 hours. Their limit is twice as long.
func drawArray(r *rand.Rand, user string, submitMS int64) (members []*traceJob) {
	runtimeS := 1200 * math.Pow(12, r.Float64())
	for range 100 + r.IntN(901) {
		members = append(members, &traceJob{
			user: user, group: arrayMember, perHost: 1, hosts: 1, limitS: int64(2 * runtimeS),
			submitMS: submitMS, runtimeMS: int64(runtimeS * (800 + 400*r.Float64())),
		})
	}
	return members
}

// outcome contains the figures of one policy for all traces of a workload.
type outcome struct {
	hours [len(groupNames)][]float64 // the waits, sorted
	used  float64                    // device time until the last submission, as a share of all
}

// outcome replays the traces. replay returns the device time that background jobs have used.
func (w workload) outcome(replay func([]*traceJob) (backgroundMS int64)) (o outcome) {
	for seed := range *traces {
		jobs := w.trace(uint64(seed))
		usedMS, untilMS := replay(jobs), jobs[len(jobs)-1].submitMS
		for _, j := range jobs {
			usedMS += min(max(untilMS-j.startMS, 0), j.runtimeMS) * int64(j.perHost*j.hosts)
			o.hours[j.group] = append(o.hours[j.group], (time.Duration(j.startMS-j.submitMS) * time.Millisecond).Hours())
		}
		o.used += float64(usedMS) / float64(untilMS) / traceDevices / float64(*traces)
	}
	for _, hours := range o.hours {
		slices.Sort(hours)
	}
	return o
}

func (o outcome) wait(g group, percent int) float64 { return o.hours[g][len(o.hours[g])*percent/100] }

// largeAgainst returns the 95th percentile of the wait of large jobs, as a multiple of that in another outcome. The worse of
// the two groups counts.
func (o outcome) largeAgainst(base outcome) float64 {
	return max(o.wait(wholeHost, 95)/base.wait(wholeHost, 95), o.wait(severalHosts, 95)/base.wait(severalHosts, 95))
}

// String returns the cells of a row in bench/README.md.
func (o outcome) String() string {
	cells := make([]string, len(o.hours))
	for g := range group(len(cells)) {
		if len(o.hours[g]) > 0 {
			cells[g] = fmt.Sprintf("%.1f, %.1f", o.wait(g, 50), o.wait(g, 95))
		}
	}
	return fmt.Sprintf("%s | %.1f %%", strings.Join(cells, " | "), 100*o.used)
}

// TestWaitsInTheQueue replays each workload with EASY backfilling and with the real lease table.
func TestWaitsInTheQueue(t *testing.T) {
	if *traces == 0 {
		t.Skip("measures only with -bench.queue N")
	}
	for _, w := range workloads {
		t.Run(w.name, func(t *testing.T) {
			with := func(p policy) outcome {
				return w.outcome(func(jobs []*traceJob) int64 { return replayOnTable(t, jobs, p) })
			}
			easy := w.outcome(func(jobs []*traceJob) int64 { replayEASY(jobs); return 0 })
			plain, noTurns := with(policy{turns: true}), with(policy{})
			filled := with(policy{turns: true, background: manyBackground})
			few := with(policy{turns: true, background: fewBackground})
			large, background := plain.largeAgainst(easy), filled.largeAgainst(plain)
			small := plain.wait(oneDevice, 95) - easy.wait(oneDevice, 95)
			t.Logf("median and 95th percentile of the wait in hours, in %d traces:\n| policy | %s | in use |\n"+
				"| EASY | %v |\n| `rc` | %v |\n| `rc` without turns | %v |\n| `rc` with background work | %v |\n"+
				"| `rc` with few background jobs | %v |\n"+
				"large jobs %.2f, with background work %.2f, with few background jobs %.2f, small jobs %+.1f h",
				*traces, strings.Join(groupNames[:], " | "), easy, plain, noTurns, filled, few, large, background, few.largeAgainst(plain), small)

			if small > 0.5 {
				t.Errorf("small jobs wait %.1f h longer than with EASY, want at most 0.5 h", small)
			}
			if filled.used < 0.95 {
				t.Errorf("with background work, the devices are in use for %.1f %% of the time, want 95 %%", 100*filled.used)
			}
			allowed := time.Duration(fsm.SettingDefault("preempt_after_ms"))*time.Millisecond + backgroundGrace
			if longer := filled.wait(oneDevice, 50) - plain.wait(oneDevice, 50); longer > allowed.Hours() {
				t.Errorf("background work adds %.1f min to the median wait of small jobs, want at most %s", 60*longer, allowed)
			}
			if plain.wait(oneDevice, 50) == 0 && few.wait(oneDevice, 50) > 0 {
				t.Errorf("beside few background jobs, the median wait of small jobs is %.1f min, want 0", 60*few.wait(oneDevice, 50))
			}
		})
	}
}
