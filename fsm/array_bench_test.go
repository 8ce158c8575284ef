package fsm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

// largeArray returns an array of the maximum size with a bundle and 4 KB of environment.
func largeArray() *command.JobEnqueue {
	b := seeds(model.MaxMembers)
	b.Jobs[0].Env = map[string]string{"CONFIG": strings.Repeat("x", 4000)}
	b.Jobs[0].Bundle = &model.Bundle{ID: strings.Repeat("ab", 32), Bytes: 1 << 20, Files: 10}
	b.Jobs[0].Name, b.Jobs[0].Notify = "search", []string{"ann"}
	return b
}

// BenchmarkArray measures the entries that write all members of the largest array, behind 50,000 other
// queued jobs. No other request is applied in that time. Each run starts from the same state.
func BenchmarkArray(b *testing.B) {
	l := arrayLog(b, 0)
	l.check = false
	r := register("big", "i1")
	for i := range 8 {
		r.Devices = append(r.Devices, spec(fmt.Sprint("gpu", i), 0, "pool", "a", model.ProtocolLabel, "99"))
	}
	l.ok(r)
	fill(l, 50_000, func(i int) model.JobSpec {
		s := selecting("pool=a")
		s.Submitter = fmt.Sprint("user", i%200)
		return s
	})
	start, first := l.m.View(), l.m.View().LastJob()+1
	request := command.Request{Scope: "s", ID: "r1"}
	with := func(change func(*command.JobEnqueue)) func() {
		return func() {
			array := largeArray()
			change(array)
			l.apply(encode(b, request, array))
		}
	}
	plain := with(func(*command.JobEnqueue) {})
	kill := &command.JobKill{Job: first, Array: true, Admin: true}
	late := func(b *command.JobEnqueue) { b.Jobs[0].After = []model.Dependency{{Job: 1}} }
	limited := largeArray()
	limited.AtOnce = 4
	for _, c := range []struct {
		name    string
		prepare func()
		command []byte
	}{
		{"accept", func() {}, encode(b, request, largeArray())},
		{"accept-at-once", func() {}, encode(b, request, limited)},
		{"repeat", plain, encode(b, request, largeArray())},
		{"cancel", plain, encode(b, command.Request{}, kill)},
		{"release", with(late), encode(b, command.Request{}, exited(l.job(1), "i1", 0))},
		{"cancel-with-parent", with(late), encode(b, command.Request{}, exited(l.job(1), "i1", 1))},
		{"prune", func() {
			plain()
			l.ok(kill)
			l.advanceMS(model.DefaultSettings().FinishedAgeMS + 1)
		}, encode(b, command.Request{}, &command.JobPrune{Limit: maxPruneRows})},
	} {
		b.Run(c.name, func(b *testing.B) {
			fastest, slowest := time.Hour, time.Duration(0)
			b.ReportAllocs()
			b.StopTimer()
			for range b.N {
				v := start.clone()
				l.m.load(v, rebuildScheduler(v))
				c.prepare()
				data, err := command.EncodeEntry(l.term, l.stamp, [][]byte{c.command})
				l.index++
				b.StartTimer()
				began := time.Now()
				results, _, applied := l.m.Apply(l.index, l.term, data)
				took := time.Since(began)
				b.StopTimer()
				if err != nil || applied != nil || results[0].Code != command.OK {
					b.Fatal(err, applied, results)
				}
				fastest, slowest = min(fastest, took), max(slowest, took)
			}
			b.ReportMetric(fastest.Seconds()*1000, "ms/fastest")
			b.ReportMetric(slowest.Seconds()*1000, "ms/slowest")
		})
	}
}
