package main

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// lab is how the jobs of a trace belong to users.
type lab struct {
	name  string
	users int // who share the jobs of newTrace; user n has 1/n of the jobs of the first
	// arrays is the part of the load that two other users submit as arrays. They replace other jobs.
	arrays float64
}

var labs = []lab{
	{name: "5 users", users: 5},
	{name: "20 users", users: 20},
	{name: "5 users and arrays", users: 5, arrays: 0.4},
	{name: "20 users and arrays", users: 20, arrays: 0.4},
}

// trace returns the jobs of the lab by submission, with the load of newTrace. An array has 100 to 1,000
// jobs for one device. Their runtimes differ by up to a fifth from that of the array, which is from 20
// minutes to 4 hours. Their limit is twice as long.
func (l lab) trace(seed uint64) (jobs []*traceJob) {
	r := rand.New(rand.NewPCG(seed, 1))
	var removed, endMS int64
	for _, j := range newTrace(seed) {
		if endMS = j.QueueAtMS; r.Float64() < l.arrays {
			removed += j.runtimeMS * j.devices()
			continue
		}
		n := r.IntN(l.users)
		for r.IntN(n+1) != 0 {
			n = r.IntN(l.users)
		}
		j.Submitter = fmt.Sprint("user", n)
		jobs = append(jobs, j)
	}
	for array := 0; removed > 0; array++ {
		atMS, runtimeS := r.Int64N(endMS), 1200*math.Pow(12, r.Float64())
		for range 100 + r.IntN(901) {
			j := &traceJob{member: true, runtimeMS: int64(runtimeS * (800 + 400*r.Float64()))}
			j.Submitter, j.Selector, j.Count, j.Hosts, j.QueueAtMS = fmt.Sprint("search", array%2), "vram", 1, 1, atMS
			j.RuntimeRequested, j.MaxRuntimeS = true, int64(2*runtimeS)
			jobs, removed = append(jobs, j), removed-j.runtimeMS
		}
	}
	slices.SortStableFunc(jobs, func(a, b *traceJob) int { return cmp.Compare(a.QueueAtMS, b.QueueAtMS) })
	for i, j := range jobs {
		j.Number = uint64(i + 1)
	}
	return jobs
}

// waits contains the waits in hours by size, and last those of the members of arrays.
type waits [len(sizes) + 1][]float64

func (w *waits) add(jobs []*traceJob) {
	for _, j := range jobs {
		group := j.size()
		if j.member {
			group = len(sizes)
		}
		w[group] = append(w[group], float64(j.startMS-j.QueueAtMS)/float64(time.Hour.Milliseconds()))
	}
}

func percentile(of []float64, percent int) float64 {
	slices.Sort(of)
	return of[len(of)*percent/100]
}

// TestFairTurns replays traces without and with fair turns. These must not lengthen the median wait of large
// jobs by more than a fifth.
func TestFairTurns(t *testing.T) {
	if *traces == 0 {
		t.Skip("measures only with -bench.queue N")
	}
	n := max(*traces, 4) // fewer have too few large jobs for a median
	var table strings.Builder
	for _, l := range labs {
		var without, with waits
		for seed := range n {
			jobs := l.trace(uint64(seed))
			replay(jobs, order{})
			without.add(jobs)
			replay(jobs, order{turns: true})
			with.add(jobs)
		}
		fmt.Fprintf(&table, "\n%-20s%20s%20s", l.name, "without turns", "with turns")
		for group, name := range append(sizes[:], "in an array") {
			if len(with[group]) == 0 {
				continue
			}
			fmt.Fprintf(&table, "\n  %-18s", name)
			for _, w := range []*waits{&without, &with} {
				fmt.Fprintf(&table, "%20s", fmt.Sprintf("%.2f h, %.1f h", percentile(w[group], 50), percentile(w[group], 95)))
			}
			was, is := percentile(without[group], 50), percentile(with[group], 50)
			if large := group > 0 && group < len(sizes); large && is > 1.2*was {
				t.Errorf("%s, %s: the median wait grows from %.2f h to %.2f h", l.name, name, was, is)
			}
		}
	}
	t.Logf("median and 95th percentile of the wait in %d traces:%s", n, &table)
}
