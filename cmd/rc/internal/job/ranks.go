package job

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/wire"
)

// The output of a job on several hosts is printed by lines, with the rank in front: "0: text".

const (
	// progressEvery is how often a line is printed that a program rewrites with carriage returns, such
	// as a progress bar.
	progressEvery = 10 * time.Second
	// maxLine limits the memory for a line without an end.
	maxLine = 64 << 10
)

// rankWriter prints the lines of one output of one rank. Other writers with the same mutex print
// whole lines between them.
type rankWriter struct {
	mu       *sync.Mutex
	out      io.Writer
	rank     int
	label    string // if not "", it is printed in place of the rank
	line     []byte
	progress time.Time // when a rewritten line was last printed
}

// Write prints the complete lines in p and stores the rest.
func (w *rankWriter) Write(p []byte) (int, error) {
	for i, b := range p {
		if rewritten := bytes.HasSuffix(w.line, []byte("\r")); rewritten && b == '\r' {
			continue
		} else if rewritten && b != '\n' {
			if now := time.Now(); len(w.line) > 1 && now.Sub(w.progress) >= progressEvery {
				w.progress = now
				if err := w.flush(); err != nil {
					return i, err
				}
			}
			w.line = w.line[:0]
		}
		if b != '\n' {
			w.line = append(w.line, b)
		}
		if b == '\n' || len(w.line) == maxLine {
			if err := w.print(); err != nil {
				return i, err
			}
		}
	}
	return len(p), nil
}

// flush prints a last line without an end.
func (w *rankWriter) flush() error {
	if len(bytes.TrimSuffix(w.line, []byte("\r"))) == 0 {
		return nil
	}
	return w.print()
}

func (w *rankWriter) print() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, err := fmt.Fprintf(w.out, "%s: %s\n", cmp.Or(w.label, strconv.Itoa(w.rank)), bytes.TrimSuffix(w.line, []byte("\r")))
	w.line = w.line[:0]
	return err
}

// eachRank calls follow for all ranks of a job at the same time. The first error ends the others, and
// is returned.
func eachRank(ctx context.Context, job *wire.Job, follow func(ctx context.Context, rank int, id string) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var work sync.WaitGroup
	for rank, id := range client.Ranks(job) {
		work.Go(func() {
			if err := follow(ctx, rank, id); err != nil {
				cancel(err)
			}
		})
	}
	work.Wait()
	return context.Cause(ctx)
}

// streamRanks is Stream for a job on several hosts.
func (r *Tracker) streamRanks(out, errOut io.Writer, merge bool) error {
	var lines, state sync.Mutex // state guards r
	err := eachRank(r.ctx, r.Job, func(ctx context.Context, rank int, id string) error {
		stdout := &rankWriter{mu: &lines, out: out, rank: rank}
		stderr := stdout
		switch {
		case !merge:
			stderr = &rankWriter{mu: &lines, out: errOut, rank: rank}
		case term.OnTerminal(out): // one stream does not continue a line of the other
			stderr = &rankWriter{mu: &lines, out: out, rank: rank}
		}
		emit := func(e Event) {
			state.Lock()
			defer state.Unlock()
			r.emit(e)
		}
		_, end, err := r.Client.Stream(ctx, id, client.StreamOptions{Stdout: r.watchDriver(stdout, emit), Stderr: r.watchDriver(stderr, emit), Gap: func(g client.Gap) error {
			state.Lock()
			defer state.Unlock()
			return r.Gap(g)
		}})
		if err == nil && !end.Complete {
			state.Lock()
			r.Missing = true
			r.emit(RankIncomplete{Rank: rank, Reason: end.Reason})
			state.Unlock()
		}
		return cmp.Or(err, stdout.flush(), stderr.flush())
	})
	return r.OutputEnded(client.StreamEnd{Complete: true}, err)
}

// LogsOfRanks writes the output of a job on several hosts. Without o.Follow, it writes one rank after
// the other.
func LogsOfRanks(ctx context.Context, c *client.Client, job *wire.Job, w io.Writer, o client.LogsOptions) error {
	var lines sync.Mutex
	var missing atomic.Bool
	o.SkipRedrawn = o.SkipRedrawn || !o.Follow // rankWriter would drop these states
	one := func(ctx context.Context, rank int, id string) error {
		out := &rankWriter{mu: &lines, out: w, rank: rank}
		err := c.LogsWith(ctx, id, out, o)
		if errors.Is(err, client.ErrOutputMissing) {
			missing.Store(true)
			err = nil
		}
		return cmp.Or(err, out.flush())
	}
	if o.Follow {
		if err := eachRank(ctx, job, one); err != nil {
			return err
		}
	} else {
		for rank, id := range client.Ranks(job) {
			if err := one(ctx, rank, id); err != nil {
				return err
			}
		}
	}
	if missing.Load() {
		return client.ErrOutputMissing
	}
	return nil
}
