package client

import (
	"context"
	"errors"
	"io"
	"net/url"
	"os"
	"strconv"
	"sync"

	"rcd/relay"
	"rcd/wire"
)

// AttachOptions are the options of Attach.
type AttachOptions struct {
	// Stdout and Stderr receive the output, starting at offset From, as in StreamOptions. The
	// output of a terminal is sent to Stdout.
	Stdout, Stderr io.Writer
	From           int64
	Gap            func(Gap) error

	// In, if not nil, provides the input of the job, and replaces the client that sends input now.
	// It waits for the next bytes, and must return soon after ctx ends. io.EOF closes the stdin of
	// the job if it is a pipe; any other error ends Attach with this error. Calls are not
	// concurrent.
	In func(ctx context.Context, p []byte) (int, error)
	// InputOnly sends the input without reading the output. In must then provide the complete input
	// from the first byte; what another client has already sent is skipped.
	InputOnly bool
	// KeysFor, with InputOnly, is the lease of an interactive job. In then provides new keys, of which none is
	// skipped, and none reaches another attempt.
	KeysFor string
	// IfFree returns an *APIError with wire.CodeInputInUse if another client sends input, instead of
	// replacing it.
	IfFree bool
	// Submitter is the submitter of the job. Without it only the token is checked.
	Submitter string
	// Size, if not nil, returns the size of the local terminal. It is called at the start and after
	// each signal from Resized.
	Size    func() (cols, rows uint16, ok bool)
	Resized <-chan os.Signal
	// TakenOver, if not nil, is called once when another client replaces this one as the source of
	// input. The output continues, and further input is discarded. If it is nil, Attach returns
	// ErrInputLost in this case.
	TakenOver func()
	// Live, if not nil, is called once, before the first output, with the offset from which on the
	// output is new. Earlier output existed before Attach.
	Live func(offset int64)
}

// ErrInputLost means that the job may not have received all of the input: the connection was lost
// for longer than wire.StdinTimeout, after which the host closes the stdin of the job, or another
// client sends the input.
var ErrInputLost = errors.New("the connection was lost for too long, or another client sends the input")

// Attach connects to the terminal or pipe of a job until the job has ended and all output was
// received. It waits if the job is queued, and reconnects like Stream. Each byte of input reaches
// the job at most once: input that was not acknowledged is kept and sent again after a
// reconnection.
//
// The results are those of Stream. err can also be an error of In, or ErrInputLost, even after the
// end of ctx.
func (c *Client) Attach(ctx context.Context, id string, o AttachOptions) (next int64, end StreamEnd, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	in := &input{Input: relay.NewInput(relay.InputOptions{In: o.In, Whole: o.InputOnly && o.KeysFor == "", TakenOver: o.TakenOver}), options: o}
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel(nil)
	if o.In != nil {
		in.resize()
		work.Go(func() {
			if err := in.Read(ctx); err != nil {
				cancel(err)
			}
		})
		work.Go(func() { in.Send(ctx) })
		work.Go(func() { in.watchSize(ctx) })
	}
	output := StreamOptions{Stdout: o.Stdout, Stderr: o.Stderr, Gap: o.Gap}
	for next = o.From; ; {
		// With InputOnly, another stream reads the output and sends the notices.
		s := &stream{reconnector: reconnector{client: c, silent: o.InputOnly}, id: id, input: in, write: output.write}
		next, end, err = s.follow(ctx, next)
		in.SetLink(nil, 0)
		if (err == nil || ctx.Err() != nil) && o.TakenOver == nil && in.Missing() {
			err = ErrInputLost
		}
		if refusal, ok := errors.AsType[*APIError](err); !ok || refusal.Code != wire.CodeNotPlaced {
			return next, end, err
		}
		if _, err := c.WatchQueued(ctx, id, func(*wire.JobView) {}); err != nil {
			return next, StreamEnd{}, err
		}
	}
}

// input sends the input of this process to a job.
type input struct {
	*relay.Input
	options AttachOptions
	live    bool // Live was called
}

// HandleFrame processes a frame for attached clients.
func (i *input) HandleFrame(frame wire.Frame) {
	if frame.Type != wire.FrameLive {
		i.Input.HandleFrame(frame)
	} else if i.options.Live != nil && !i.live { // output after a reconnection is new, too
		i.live = true
		i.options.Live(frame.Offset)
	}
}

// ask adds the parameters for the input to the query of a connection.
func (i *input) ask(q url.Values) {
	writer, over := i.Writer()
	switch {
	case i.options.In == nil || over && !i.options.InputOnly:
		return
	case writer == 0:
		q.Set("take_over", "true")
		if i.options.IfFree {
			q.Set("if_free", "true")
		}
	default:
		q.Set("writer", strconv.FormatUint(writer, 10))
	}
	if i.options.InputOnly {
		q.Set("input_only", "true")
	}
	if i.options.KeysFor != "" {
		q.Set("lease", i.options.KeysFor)
	}
	q.Set("window", strconv.Itoa(wire.MaxInputWindow))
	if i.options.Submitter != "" {
		q.Set("submitter", i.options.Submitter)
	}
}

// resize sends the size of the local terminal.
func (i *input) resize() {
	if i.options.Size == nil {
		return
	}
	if cols, rows, ok := i.options.Size(); ok {
		i.Resize(wire.StreamResize{Rows: rows, Cols: cols})
	}
}

// watchSize sends each new size of the local terminal.
func (i *input) watchSize(ctx context.Context) {
	for {
		select {
		case <-i.options.Resized:
			i.resize()
		case <-ctx.Done():
			return
		}
	}
}
