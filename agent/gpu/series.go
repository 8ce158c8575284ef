package gpu

import (
	"time"

	"rcd/model"
	"rcd/wire"
)

// This file has the use of the GPUs of a job over time, in a bounded number of steps.

const (
	// maxSteps limits the steps of one GPU, and maxAllSteps those of all GPUs of a job on a host, so that
	// they fit into a frame.
	maxSteps    = 256
	maxAllSteps = 16 * maxSteps
	// maxCovered is the longest time since the last reading that a reading stands for. One sample may fail.
	maxCovered = 2*sampleOldEvery + 2*sampleEvery
)

// reading is one measurement of a GPU.
type reading struct {
	measured bool // percent is valid
	percent  int
	memory
}

// memory is that of a GPU, in bytes.
type memory struct {
	used, size uint64 // size 0: not known
}

// step sums the readings of a period.
type step struct {
	// MS is for how long the utilisation is known, and PercentMS its sum over each of these milliseconds.
	MS        int64 `cbor:"1,keyasint,omitempty"`
	PercentMS int64 `cbor:"2,keyasint,omitempty"`
	// Peak is the most memory in use, if HasMemory.
	Peak      uint64 `cbor:"3,keyasint,omitempty"`
	HasMemory bool   `cbor:"4,keyasint,omitempty"`
}

func (s step) plus(other step) step {
	return step{s.MS + other.MS, s.PercentMS + other.PercentMS, max(s.Peak, other.Peak), s.HasMemory || other.HasMemory}
}

// track has the steps of one GPU from the start of the job.
type track struct {
	Device     string `cbor:"1,keyasint"`
	MemorySize uint64 `cbor:"2,keyasint,omitempty"`
	Steps      []step `cbor:"3,keyasint"`
	// LastMS is the time of the last reading, from the start of the job.
	LastMS int64 `cbor:"4,keyasint"`
}

// series is the history of one job. It is stored in historyFile.
type series struct {
	StepMS int64   `cbor:"1,keyasint"`
	Tracks []track `cbor:"2,keyasint"`
}

func newSeries(devices []string) series {
	s := series{StepMS: sampleEvery.Milliseconds()}
	for _, device := range devices {
		s.Tracks = append(s.Tracks, track{Device: device})
	}
	return s
}

// add takes a reading of the GPU with an index, at a time from the start of the job. It stands for the
// time since the last one; if that is long ago, a gap remains. add reports whether the reading is new.
func (s *series) add(index int, at time.Duration, r reading) bool {
	t, to := &s.Tracks[index], at.Milliseconds()
	emptyReading := !r.measured && r.size == 0
	if to <= t.LastMS || emptyReading {
		return false
	}
	from := t.LastMS
	if to-from > maxCovered.Milliseconds() {
		from = to - sampleEvery.Milliseconds()
	}
	for most := int64(max(min(maxSteps, maxAllSteps/len(s.Tracks)), 1)); to > most*s.StepMS; {
		s.halve()
	}
	for from < to {
		i := from / s.StepMS
		ms := min(to, (i+1)*s.StepMS) - from
		part := step{Peak: r.used, HasMemory: r.size > 0}
		if r.measured {
			part.MS, part.PercentMS = ms, ms*int64(r.percent)
		}
		t.Steps = append(t.Steps, make([]step, max(int(i)+1-len(t.Steps), 0))...)
		t.Steps[i] = t.Steps[i].plus(part)
		from += ms
	}
	t.LastMS = to
	if r.size > 0 {
		t.MemorySize = r.size
	}
	return true
}

// halve joins each two steps.
func (s *series) halve() {
	s.StepMS *= 2
	for i := range s.Tracks {
		t := &s.Tracks[i]
		joined := make([]step, (len(t.Steps)+1)/2)
		for n, each := range t.Steps {
			joined[n/2] = joined[n/2].plus(each)
		}
		t.Steps = joined
	}
}

// public returns the series for clients.
func (s *series) public(host string) wire.GPUHistory {
	history := wire.GPUHistory{StepSeconds: s.StepMS / 1000}
	for _, t := range s.Tracks {
		gpu := wire.GPUSeries{Device: model.DeviceID(host, t.Device), MemorySize: t.MemorySize}
		for i, each := range t.Steps {
			if each == (step{}) {
				continue
			}
			point := wire.GPUPoint{Seconds: int64(i) * history.StepSeconds}
			if each.MS > 0 {
				point.Utilization = new(int((each.PercentMS + each.MS/2) / each.MS))
			}
			if each.HasMemory {
				point.MemoryUsed = new(each.Peak)
			}
			gpu.Points = append(gpu.Points, point)
		}
		if len(gpu.Points) > 0 {
			history.GPUs = append(history.GPUs, gpu)
		}
	}
	if len(history.GPUs) == 0 {
		return wire.GPUHistory{Missing: wire.HistoryNotMeasured}
	}
	return history
}
