package browser

import (
	"math"
	"math/rand/v2"
	"time"

	"rcd/model"
	"rcd/wire"
)

// labGPUs returns the response of a host to a request for the use of the GPUs of a job, now or over time. Jobs
// load their data and then train, with an evaluation after each epoch. Holds are used now and then. The agents of
// jobs on several hosts were away for a while.
func labGPUs(job *model.Job, size uint64, open wire.StreamOpen, now time.Time) wire.Frame {
	end := job.FinishedAtMS
	if end == 0 {
		end = now.UnixMilli()
	}
	length := max((end-job.StartedAtMS)/1000, 1)
	history := wire.GPUHistory{StepSeconds: 1}
	for length > 256*history.StepSeconds {
		history.StepSeconds *= 2
	}
	var uses []wire.GPUUse
	for i, id := range job.Devices {
		random := rand.New(rand.NewPCG(job.Number, uint64(i)))
		series := wire.GPUSeries{Device: id, MemorySize: size}
		for at := int64(0); at < length; at += history.StepSeconds {
			part := float64(at) / float64(length)
			busy, memory := 88+10*random.Float64(), 0.62+0.12*part
			switch {
			case job.Hosts > 1 && job.Rank == 1 && part > 0.55 && part < 0.62:
				continue
			case job.Kind == model.KindHold && math.Mod(part, 0.4) > 0.12:
				busy, memory = 0, 0
			case part < 0.04:
				busy, memory = 5*random.Float64(), 10*part
			case math.Mod(part, 0.22) < 0.03:
				busy, memory = 30+10*random.Float64(), 0.45
			case i == 5: // it waits for its data
				busy -= 40
			}
			series.Points = append(series.Points, wire.GPUPoint{Seconds: at, Utilization: new(int(busy)), MemoryUsed: new(uint64(memory * float64(size)))})
		}
		last := series.Points[len(series.Points)-1]
		history.GPUs = append(history.GPUs, series)
		uses = append(uses, wire.GPUUse{Device: id, Utilization: last.Utilization, MemoryUsed: *last.MemoryUsed, MemorySize: size,
			JobUsed: &wire.Used{MeanGPUPercent: new(81), PeakGPUBytes: size * 74 / 100}})
	}
	if open.GPUHistory != 0 {
		return wire.GPUHistoryFrame(history)
	}
	return wire.GPUsFrame(uses)
}
