package client

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"sync"
)

// TTY is the local terminal for AttachTTY. The caller must put it in raw mode and watch for
// resizes.
type TTY struct {
	// In provides the keystrokes. If it is nil, AttachTTY only shows the job's output. A Read that
	// is in progress when AttachTTY returns is not interrupted, and its bytes are discarded.
	In io.Reader
	// Out receives the output of the job.
	Out io.Writer
	// Size, if not nil, returns the size of the terminal. Note that rows come first, unlike in
	// AttachOptions.Size. It is called at the start and after each value from Resized. If In is
	// nil, Size and Resized are ignored.
	Size    func() (rows, cols uint16, err error)
	Resized <-chan struct{}
}

// AttachTTY connects a terminal to a job with Stdio "tty" until the job ends. The job may still be
// queued. It is like Attach and returns the same errors, but reads input from an io.Reader. Call
// WaitTerminal to get the exit code.
func (c *Client) AttachTTY(ctx context.Context, jobID string, term TTY) error {
	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	resized := make(chan os.Signal)
	work.Go(func() { forwardResizes(ctx, term.Resized, resized) })
	o := AttachOptions{Stdout: term.Out, Stderr: term.Out, Resized: resized}
	if term.In != nil {
		o.In = cancellable(term.In)
	}
	if term.Size != nil {
		o.Size = func() (cols, rows uint16, ok bool) {
			rows, cols, err := term.Size()
			return cols, rows, err == nil
		}
	}
	_, end, err := c.Attach(ctx, jobID, o)
	if err == nil && !end.Complete {
		return errors.New(end.Reason)
	}
	return err
}

// forwardResizes relays terminal resize notifications to a channel of os.Signal, the type that
// Attach expects. It returns when the source channel is closed or ctx ends.
func forwardResizes(ctx context.Context, from <-chan struct{}, to chan<- os.Signal) {
	for {
		select {
		case _, open := <-from:
			if !open {
				return
			}
		case <-ctx.Done():
			return
		}
		select {
		case to <- nil: // Attach ignores the value
		case <-ctx.Done():
			return
		}
	}
}

// cancellable wraps r in a read function that returns when its context ends, for AttachOptions.In.
// The underlying Read cannot be interrupted and may finish later, so it reads into a separate
// buffer instead of the caller's.
func cancellable(r io.Reader) func(context.Context, []byte) (int, error) {
	buffered := bufio.NewReader(r)
	return func(ctx context.Context, p []byte) (int, error) {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		filled := make(chan error, 1)
		go func() {
			_, err := buffered.Peek(1)
			filled <- err
		}()
		select {
		case err := <-filled:
			if err != nil {
				return 0, err
			}
			return buffered.Read(p)
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
}
