package fsm

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

// pools is the number of distinct selectors among the queued jobs.
const pools = 50

func benchDevice(i int) string {
	const perHost = 8
	return fmt.Sprintf("h%05d:g%d", i/perHost, i%perHost)
}

func benchJob(i, devices int) model.JobSpec {
	if i%2 == 0 {
		return pinned(benchDevice(i / 2 % devices))
	}
	return selecting(fmt.Sprintf("pool=p%d,vram>=40G", i/2%pools))
}

// loaded returns a log with this many devices, all busy, and this many queued jobs, half of them
// with one of 50 selectors.
func loaded(b *testing.B, devices, jobs int) *log {
	b.Helper()
	l := beganLarge(b)
	const perHost = 8
	for h := 0; h*perHost < devices; h++ {
		r := register(fmt.Sprintf("h%05d", h), "i1")
		for d := range min(perHost, devices-h*perHost) {
			r.Devices = append(r.Devices, spec(fmt.Sprint("g", d), 0, "pool", fmt.Sprint("p", (h*perHost+d)%pools), "vram", "80G", "vendor", "nvidia"))
		}
		l.ok(r)
	}
	fill(l, devices, func(i int) model.JobSpec { return pinned(benchDevice(i)) })
	fill(l, jobs, func(i int) model.JobSpec { return benchJob(i, devices) })
	if c := l.m.View().Counts(); c.Queued != jobs || c.Active != devices {
		b.Fatalf("%+v", c)
	}
	return l
}

// beganLarge returns a log without checks and without a limit of the queue, because batches add jobs.
func beganLarge(b *testing.B) *log {
	l := began(b)
	l.check = false
	l.m.work.settings.MaxQueued = 1 << 40
	return l
}

// fill submits n jobs.
func fill(l *log, n int, s func(int) model.JobSpec) {
	l.tb.Helper()
	var body command.JobEnqueue
	for i := range n {
		if body.Jobs = append(body.Jobs, s(i)); len(body.Jobs) == 500 || i == n-1 {
			l.ok(&body)
			body.Jobs = nil
		}
	}
	l.entries = nil
}

// batch limits how far the state deviates from the nominal size: the entries of a batch are
// measured, then undone.
const batch = 64

// eachSize measures Apply for an entry with one command, at every size. next returns up to n
// independent commands; undo restores the size of the state. Both are not measured, and neither is
// the encoding, because all proposers share the goroutine of the state machine. ns/fastest is the
// mean of the fastest batch, which is comparable between runs on a shared machine.
func eachSize(b *testing.B, next func(l *log, n int) []any, undo func(*log, []command.Result)) {
	for _, devices := range []int{100, 1_000, 10_000} {
		eachQueue(b, devices, loaded, next, undo)
	}
}

// eachQueue is eachSize for one number of devices.
func eachQueue(b *testing.B, devices int, loaded func(b *testing.B, devices, jobs int) *log, next func(l *log, n int) []any, undo func(*log, []command.Result)) {
	for _, jobs := range []int{1_000, 10_000, 100_000} {
		load := sync.OnceValue(func() *log { return loaded(b, devices, jobs) })
		b.Run(fmt.Sprintf("devices=%d/queued=%d", devices, jobs), func(b *testing.B) {
			l := load()
			queued, fastest := l.m.View().Counts().Queued, time.Hour
			b.ReportAllocs()
			b.ResetTimer()
			for done := 0; done < b.N; {
				b.StopTimer()
				entries := alone(l, next(l, min(batch, b.N-done)))
				results := make([]command.Result, 0, len(entries))
				b.StartTimer()
				start := time.Now()
				for _, data := range entries {
					l.index++
					r, _, err := l.m.Apply(l.index, l.term, data)
					if err != nil || r[0].Code != command.OK {
						b.Fatalf("%v: %+v", err, r)
					}
					results = append(results, r[0])
				}
				b.StopTimer()
				fastest = min(fastest, time.Since(start)/time.Duration(len(entries)))
				done += len(entries)
				undo(l, results)
				if c := l.m.View().Counts(); c.Queued != queued {
					b.Fatalf("%+v", c)
				}
			}
			b.ReportMetric(float64(fastest), "ns/fastest")
		})
	}
}

// alone encodes each command as an entry of its own.
func alone(l *log, bodies []any) [][]byte {
	l.tb.Helper()
	entries := make([][]byte, len(bodies))
	for i, body := range bodies {
		l.advanceMS(1)
		data, err := command.EncodeEntry(l.term, l.stamp, [][]byte{encode(l.tb, command.Request{}, body)})
		if err != nil {
			l.tb.Fatal(err)
		}
		entries[i] = data
	}
	return entries
}

// BenchmarkEnqueueQueues submits a job that is queued.
func BenchmarkEnqueueQueues(b *testing.B) {
	i := 0
	eachSize(b, func(l *log, n int) (bodies []any) {
		for range n {
			i++
			bodies = append(bodies, submit(benchJob(i, 100)))
		}
		return bodies
	}, func(l *log, results []command.Result) {
		var kills []any
		for _, r := range results {
			kills = append(kills, &command.JobKill{Job: r.Jobs[0].Number, By: "ann"})
		}
		l.many(kills...)
		l.entries = nil
	})
}

// BenchmarkFinishPlaces ends a job whose device goes to the next job. The devices are far apart in
// the tables, as in a real cluster.
func BenchmarkFinishPlaces(b *testing.B) { eachSize(b, finishes(), submitAgain) }

func finishes() func(l *log, n int) []any {
	at := 0
	return func(l *log, n int) (bodies []any) {
		devices := l.m.View().Counts().Devices
		for range min(n, devices/2) {
			at += 7919 // a prime, so that every device is visited before one repeats
			lease := l.m.View().Lease(l.device(benchDevice(at % devices)).Lease)
			bodies = append(bodies, exited(l.job(lease.Jobs[0]), "i1", 0))
		}
		return bodies
	}
}

// submitAgain replaces the queued jobs that got the devices of finished ones.
func submitAgain(l *log, results []command.Result) {
	var bodies []any
	for _, r := range results {
		j := l.job(l.m.View().Lease(l.device(r.Jobs[0].Device()).Lease).Jobs[0])
		s := selecting(j.Selector)
		if j.Pinned != "" {
			s = pinned(j.Pinned)
		}
		bodies = append(bodies, submit(ofUser(j.Submitter, forS(s, j.MaxRuntimeS))))
	}
	l.many(bodies...)
	l.entries = nil
}

// loadedSets returns a log with hosts of eight devices, each used by one job, and this many queued
// jobs of mixed sizes and limits with one of 50 selectors. Several users take turns.
func loadedSets(b *testing.B, devices, jobs, users int) *log {
	b.Helper()
	l := beganLarge(b)
	if users == 1 {
		l.ok(configured("fair_turns", 0))
	}
	for h := range devices / 8 {
		r := register(fmt.Sprintf("h%05d", h), "i1")
		for d := range 8 {
			r.Devices = append(r.Devices, spec(fmt.Sprint("g", d), 0, "pool", fmt.Sprint("p", h%pools), "vram", "80G", "vendor", "nvidia"))
		}
		l.ok(r)
	}
	fill(l, devices/8, func(int) model.JobSpec { return gpus(8, 1, 7*86400) })
	queue := make([]any, jobs)
	for i := range queue {
		s := gpus(1, 1, int64(60)<<(i/pools%14))
		s.Selector = fmt.Sprintf("pool=p%d,vram>=40G", i%pools)
		switch size := i / pools % 20; {
		case size == 0:
			s.Count, s.Hosts = 8, 2
		case size < 4:
			s.Count = uint32(2 * size)
		}
		queue[i] = submit(ofUser(fmt.Sprint("user", i/pools%(users+1)%users), s))
	}
	for part := range slices.Chunk(queue, 500) {
		l.many(part...)
	}
	l.entries = nil
	if c := l.m.View().Counts(); c.Queued < jobs || c.Leases != devices/8 {
		b.Fatalf("%+v", c)
	}
	return l
}

// BenchmarkFinishPlacesSet ends a job on eight devices, which go to the next job. That job had the
// reservation, which goes to a job with another selector.
func BenchmarkFinishPlacesSet(b *testing.B) { finishPlacesSet(b, 1) }

func BenchmarkFinishPlacesSetWithUsers(b *testing.B) { finishPlacesSet(b, 200) }

func finishPlacesSet(b *testing.B, users int) {
	const devices = 10_000
	at := 0
	load := func(b *testing.B, devices, jobs int) *log { return loadedSets(b, devices, jobs, users) }
	eachQueue(b, devices, load, func(l *log, n int) (bodies []any) {
		for i := range n {
			first := gpus(8, 1, 7*86400)
			first.Selector, first.Priority = fmt.Sprintf("vram>=%dG", 40+i%2), 10
			if users > 1 {
				first.Submitter = fmt.Sprint("urgent", at) // holds no device
			}
			l.ok(submit(first))
			at += 7919
			lease := l.m.View().Lease(l.device(fmt.Sprintf("h%05d:g0", at%(devices/8))).Lease)
			bodies = append(bodies, exited(l.job(lease.Jobs[0]), "i1", 0))
		}
		return bodies
	}, func(l *log, _ []command.Result) { l.entries = nil })
}

// BenchmarkEnqueuePlaces submits a job that is placed at once.
func BenchmarkEnqueuePlaces(b *testing.B) {
	eachSize(b, func(l *log, n int) (bodies []any) {
		if l.m.View().Agent("free") == nil {
			r := register("free", "i1")
			for i := range batch {
				r.Devices = append(r.Devices, spec(fmt.Sprint("g", i), 0, "tier", "gold"))
			}
			l.ok(r)
		}
		for range n {
			bodies = append(bodies, submit(selecting("tier=gold")))
		}
		return bodies
	}, func(l *log, results []command.Result) {
		for _, r := range results {
			l.ok(exited(r.Jobs[0], "i1", 0))
		}
		l.entries = nil
	})
}
