package api

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"regexp"
	"runtime"
	"runtime/pprof"
	"time"

	"rcd/controller/api/auth"
	"rcd/internal/clock"
	"rcd/wire"
)

// profiling is a semaphore that is held while this process records a CPU profile. The runtime
// allows only one at a time.
var profiling = make(chan struct{}, 1)

// profile responds with a runtime profile of this process. Profiles contain function names and
// counts, but no memory contents.
func (s *server) profile(w http.ResponseWriter, r *http.Request, _ auth.Identity) error {
	q := queryOf(r)
	length := time.Duration(q.int("seconds", 1, wire.MaxProfileSeconds, wire.DefaultProfileSeconds)) * time.Second
	if q.err != nil {
		return q.err
	}
	var data []byte
	var err error
	switch kind := wire.Profile(cmp.Or(q.Get("kind"), string(wire.ProfileGoroutines))); kind {
	case wire.ProfileGoroutines:
		data, err = goroutines()
	case wire.ProfileHeap:
		runtime.GC() // the heap profile reflects the last completed collection
		data, err = namedProfile("heap", 0)
	case wire.ProfileCPU:
		data, err = cpuProfile(r.Context(), length)
	default:
		return badRequest("kind is %q; use goroutines, heap or cpu", kind)
	}
	if err != nil {
		return fmt.Errorf("record a profile: %w", err)
	}
	// httptest.ResponseRecorder has no deadlines.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(readerTimeout))
	w.Header().Set("Content-Type", "application/octet-stream")
	_, _ = w.Write(data) // the client may be gone
	return nil
}

func namedProfile(name string, debug int) ([]byte, error) {
	var out bytes.Buffer
	err := pprof.Lookup(name).WriteTo(&out, debug)
	return out.Bytes(), err
}

// goroutines returns the stack traces of all goroutines. It removes the call arguments, which can
// contain parts of a key or token.
func goroutines() ([]byte, error) {
	const withStates = 2 // the debug level that shows each goroutine's state and wait time
	stacks, err := namedProfile("goroutine", withStates)
	return regexp.MustCompile(`(?m)\([^()\n]*\)$`).ReplaceAll(stacks, []byte("(...)")), err
}

// cpuProfile records a CPU profile for the given duration, after waiting for any profile that is
// already being recorded.
func cpuProfile(ctx context.Context, length time.Duration) ([]byte, error) {
	select {
	case profiling <- struct{}{}:
		defer func() { <-profiling }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	var out bytes.Buffer
	if err := pprof.StartCPUProfile(&out); err != nil {
		return nil, err
	}
	err := clock.Sleep(ctx, length)
	pprof.StopCPUProfile()
	return out.Bytes(), err
}
