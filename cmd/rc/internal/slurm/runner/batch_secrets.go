package runner

import (
	"io"

	"rcd/internal/mask"
)

// secrets returns the values that rc logs must not show. The program of the job masks them, and not its shim, so
// that sbatch needs nothing from controllers and agents.
func (b *Batch) secrets() *mask.Set { return mask.New(mask.LikelySecrets(b.Env)) }

// logWriter passes one stream to rc logs, without secrets.
type logWriter struct {
	to     io.Writer
	stream mask.Stream
	buffer []byte
}

func newLogWriter(to io.Writer, secrets *mask.Set) *logWriter {
	return &logWriter{to: to, stream: secrets.Stream()}
}

func (w *logWriter) Write(p []byte) (int, error) {
	w.buffer = append(w.buffer[:0], p...)
	if _, err := w.to.Write(w.stream.Next(w.buffer)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// end writes what is held back.
func (w *logWriter) end() {
	if rest := w.stream.End(); len(rest) > 0 {
		_, _ = w.to.Write(rest) // fails only without a shim
	}
}
