package gpu

import (
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"rcd/agent/record"
	"rcd/internal/clock"
	"rcd/wire"
)

// This file records the series of each running job, and keeps it in the directory of the job.

const (
	historyFile = "gpu-history"
	kindHistory = 22
)

// recording is the series of a running job.
type recording struct {
	// mu guards series. Only Record changes it, and so reads it without the lock.
	mu     sync.Mutex
	series series
}

// Record adds the samples of Run to the history of a job until ctx ends, and stores it in dir, where a later
// agent continues it. began is the start of the job.
func (h *Health) Record(ctx context.Context, job Job, devices []string, dir string, began time.Time) {
	if h.lib == nil && len(h.simulated) == 0 {
		return
	}
	file := filepath.Join(dir, historyFile)
	r := &recording{series: newSeries(devices)}
	if stored, err := readSeries(file); err == nil {
		r.series = stored
	} else if !errors.Is(err, os.ErrNotExist) {
		h.devices.Log.Warn("the history of the GPUs of a job is lost so far", "job", job.Job, "err", err)
	}
	// From here on the monotonic clock counts, and the series continues even if the wall clock was set back.
	age := max(time.Since(began), 0)
	for _, t := range r.series.Tracks {
		age = max(age, time.Duration(t.LastMS)*time.Millisecond)
	}
	began = time.Now().Add(-age)
	h.mu.Lock()
	h.recordings[job] = r
	h.mu.Unlock()

	unsaved, failing, saved := false, false, time.Now()
	for running := true; running; {
		running = clock.Sleep(ctx, sampleEvery) == nil
		unsaved = h.addReadings(r, began) || unsaved
		tooSoon := running && time.Since(saved) < saveEvery
		if !unsaved || tooSoon {
			continue
		}
		err := record.Write(file, kindHistory, r.series)
		if err != nil && !failing {
			h.devices.Log.Warn("failed to store the history of the GPUs of a job", "job", job.Job, "err", err)
		}
		unsaved, failing, saved = err != nil, err != nil, time.Now()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.recordings, job)
}

// addReadings adds the last reading of each GPU, and reports whether one was new.
func (h *Health) addReadings(r *recording, began time.Time) (added bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, t := range r.series.Tracks {
		now, at := h.of(t.Device).reading(h.on(t.Device))
		if age := at.Sub(began); age >= sampleAfter && r.series.add(i, age, now) {
			added = true
		}
	}
	return added
}

// reading returns the last measurement of a device and its time. Utilisation and memory come from
// two queries, of which one may keep failing; its old value is left out.
func (s *state) reading(t *tenancy) (r reading, at time.Time) {
	at = s.read
	if s.memoryRead.After(at) {
		at = s.memoryRead
	}
	if s.last.Measured && t.parts == 1 && at.Sub(s.read) < maxCovered {
		r.measured, r.percent = true, int(math.Round(100*min(max(s.last.Utilization, 0), 1)))
	}
	if s.memory.size > 0 && at.Sub(s.memoryRead) < maxCovered {
		r.memory = s.memoryOf(t)
	}
	return r, at
}

// History returns the history of a job with the directory dir on a host, while it runs or after its end.
func (h *Health) History(host string, job Job, dir string) wire.GPUHistory {
	h.mu.Lock()
	r := h.recordings[job]
	h.mu.Unlock()
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.series.public(host)
	}
	stored, err := readSeries(filepath.Join(dir, historyFile))
	switch {
	case errors.Is(err, os.ErrNotExist):
		return wire.GPUHistory{Missing: wire.HistoryNotMeasured}
	case err != nil:
		h.devices.Log.Debug("failed to read the history of the GPUs of a job", "job", job.Job, "err", err)
		return wire.GPUHistory{Missing: wire.HistoryNotKept}
	}
	return stored.public(host)
}

func readSeries(file string) (s series, err error) {
	if err := record.Read(file, kindHistory, &s); err != nil {
		return series{}, err
	}
	if s.StepMS < sampleEvery.Milliseconds() || slices.ContainsFunc(s.Tracks, func(t track) bool { return t.LastMS < 0 }) {
		return series{}, record.ErrCorrupt
	}
	return s, nil
}
