package job

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"rcd/wire"
)

// A program whose PyTorch is too new for the driver often continues on the CPU, and succeeds.

// oldDriverText is in PyTorch's warning.
const oldDriverText = "The NVIDIA driver on your system is too old"

// WarnedOfDriver reports whether the tracker has told the user that the job cannot use its GPU.
func (r *Tracker) WarnedOfDriver() bool { return r.oldDriver.Load() }

// NewerDriverTerm returns a selector term that requires a newer major CUDA version than card's
// driver supports, such as "cuda>=13". A newer minor version would not help, because a driver
// already runs all programs built for its major version.
func NewerDriverTerm(card wire.Card) string {
	text, _, _ := strings.Cut(card.CUDA, ".")
	major, _ := strconv.Atoi(text)
	return fmt.Sprintf("cuda>=%d", major+1)
}

// CUDAOf returns the CUDA version that the driver of a job's GPU supports, or "".
func CUDAOf(j *wire.Job) string {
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
		} else if CUDAOf(j) != "" {
			r.attempts.unopened.Store(true)
			emit(Warning{Text: fmt.Sprintf("job %s cannot use its GPU, whose driver supports only CUDA %s; install a matching PyTorch build, or use --select '%s'",
				id, CUDAOf(j), NewerDriverTerm(j.Cards[0]))})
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
