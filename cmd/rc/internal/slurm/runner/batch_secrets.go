package runner

import (
	"io"
	"strings"

	"rcd/cmd/rc/internal/local/envfile"
	"rcd/internal/auth/mask"
)

// secrets returns the exported tokens, which rc logs must not show. The program of the job masks them,
// and not its shim, so that sbatch needs nothing from controllers and agents. The job of an srun has
// none: its logs are what srun prints, which may be data for a file or a pipe.
func (b *Batch) secrets() *mask.Set {
	if b.Attached {
		return nil
	}
	var tokens []string
	for _, pair := range b.Env {
		if name, value, _ := strings.Cut(string(pair), "="); envfile.IsToken(name, value) {
			tokens = append(tokens, value)
		}
	}
	return mask.New(tokens)
}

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
