package main

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"rcd/internal/clock"
)

const (
	// defaultGCPercent is the default of GOGC: the heap doubles between two collections.
	defaultGCPercent = 100
	// smallestHeap is the size below which a heap grows like one of this size (go.dev/doc/gc-guide).
	smallestHeap = 4 << 20
	// maxGarbage limits the garbage of a small heap, in bytes. A larger heap has the default.
	maxGarbage = 64 << 20
	// collectEvery is the intended time between two collections under load.
	collectEvery = time.Second
)

// paceCollector lets a small heap grow further while the controller is busy, until ctx ends. By default it
// would be collected many times a second. It does nothing if GOGC is set, and GOMEMLIMIT applies as usual.
func paceCollector(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	defer debug.SetGCPercent(defaultGCPercent)
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples)
	allocated, percent := samples[0].Value.Uint64(), defaultGCPercent
	for clock.Tick(ctx, collectEvery) == nil {
		metrics.Read(samples)
		total, live := samples[0].Value.Uint64(), samples[1].Value.Uint64()
		if next := gcPercent(total-allocated, live); next != percent {
			percent = next
			debug.SetGCPercent(percent)
		}
		allocated = total
	}
}

// gcPercent returns GOGC for a heap with live bytes in use, after allocated bytes in collectEvery. It is a
// multiple of the default, because each change pauses the process.
func gcPercent(allocated, live uint64) int {
	garbage := min(allocated, maxGarbage)
	return defaultGCPercent * int(max(garbage/max(live, smallestHeap), 1))
}
