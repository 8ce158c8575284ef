package job

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"time"

	"rcd/model"
	"rcd/wire"
)

// A program whose PyTorch is too new for the driver often continues on the CPU, and succeeds.

const (
	// unusedAfter is longer than programs need to import their framework.
	unusedAfter = 30 * time.Second
	// oldDriverText is in PyTorch's warning.
	oldDriverText = "The NVIDIA driver on your system is too old"
)

// UnusedGPUHint returns a line for a job that has ended without ever having memory on its NVIDIA GPU, or "".
func UnusedGPUHint(j *wire.Job) string {
	if j.Kind != model.KindJob.String() || j.StartedAt == nil || j.FinishedAt == nil || j.SetupFailed {
		return ""
	}
	if j.Setup != "" && j.State != model.JobSucceeded.String() {
		return "" // its time may be that of the build
	}
	idle := j.Used != nil && j.Used.MeanGPUPercent != nil && *j.Used.MeanGPUPercent == 0
	if !idle || j.Used.PeakGPUBytes > 0 || cudaOf(j) == "" || j.FinishedAt.Sub(*j.StartedAt) < unusedAfter {
		return ""
	}
	return fmt.Sprintf("job %s did not use its GPU, whose driver supports CUDA %s; check that your framework is built for that, or use --gpus 0", j.ID, cudaOf(j))
}

// UnusedGPUHint is that function, unless the tracker has already named the cause.
func (r *Tracker) UnusedGPUHint(j *wire.Job) string {
	if r.oldDriver.Load() {
		return ""
	}
	return UnusedGPUHint(j)
}

func cudaOf(j *wire.Job) string {
	if len(j.Cards) == 0 {
		return ""
	}
	return j.Cards[0].CUDA
}

// watchDriver returns a writer for output that explains PyTorch's warning, once for the job.
func (r *Tracker) watchDriver(w io.Writer, emit func(Event)) io.Writer {
	id := r.Job.ID
	return &driverWatch{Writer: w, found: func() {
		if r.oldDriver.Swap(true) {
			return
		}
		if j, err := r.Client.Job(r.ctx, id); err != nil {
			r.oldDriver.Store(false)
		} else if cudaOf(j) != "" {
			emit(Warning{Text: fmt.Sprintf("job %s cannot use its GPU, whose driver supports only CUDA %s; install a matching PyTorch build, or use --select '%s'",
				id, cudaOf(j), newerDriver(j.Cards[0]).terms[0])})
		}
	}}
}

// driverWatch calls found when a line with oldDriverText has been written.
type driverWatch struct {
	io.Writer
	found func()
	tail  []byte // of the earlier writes
	seen  bool
}

func (w *driverWatch) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	text := []byte(oldDriverText)
	w.seen = w.seen || bytes.Contains(p, text) || bytes.Contains(append(w.tail, p[:min(len(p), len(text))]...), text)
	w.tail = append(w.tail, p[max(len(p)-len(text), 0):]...)
	w.tail = slices.Delete(w.tail, 0, max(len(w.tail)-len(text), 0))
	if w.seen && slices.Contains(p, '\n') {
		w.seen = false
		w.found()
	}
	return n, err
}
