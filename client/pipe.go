package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// pipeEnd limits the wait for the end of a job whose stdin was closed.
const pipeEnd = 5 * time.Second

// Pipe is a connection to the stdin and stdout of a job with Stdio pipe. It survives the loss of
// controllers, like Attach. Read returns io.EOF when the job has ended, and ErrInputLost if the
// host no longer accepts input from this pipe.
type Pipe struct {
	fromJob, toJob *io.PipeReader
	jobOut, input  *io.PipeWriter
	cancel         context.CancelFunc
	ended          chan struct{} // closed at the end of the job or of the connection
	keepReading    atomic.Bool
	inputLost      atomic.Bool // the pipe has failed with ErrInputLost

	mu     sync.Mutex
	closed bool
	stderr []byte // the last part
}

// OpenPipe connects to a job. The end of ctx does not close the connection, so that its last bytes
// can be delivered.
func (c *Client) OpenPipe(ctx context.Context, id, submitter string) *Pipe {
	p := &Pipe{ended: make(chan struct{})}
	p.fromJob, p.jobOut = io.Pipe()
	p.toJob, p.input = io.Pipe()
	ctx, p.cancel = context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer close(p.ended)
		_, end, err := c.Attach(ctx, id, AttachOptions{
			Stdout: writerFunc(p.output), Stderr: writerFunc(p.message), Submitter: submitter,
			In: func(ctx context.Context, b []byte) (int, error) {
				stop := context.AfterFunc(ctx, func() { p.toJob.CloseWithError(io.ErrClosedPipe) })
				defer stop()
				return p.toJob.Read(b)
			},
			Gap: func(g Gap) error { return fmt.Errorf("%d bytes are missing: %s", g.To-g.From, g.Cause) },
			TakenOver: func() {
				if p.keepReading.Load() {
					return
				}
				p.inputLost.Store(true)
				p.jobOut.CloseWithError(ErrInputLost)
				p.cancel()
			},
		})
		if err == nil && !end.Complete {
			err = errors.New(end.Reason)
		}
		p.jobOut.CloseWithError(err) // nil: io.EOF
		p.toJob.CloseWithError(io.ErrClosedPipe)
	}()
	return p
}

// KeepReading lets Read continue after the pipe has lost the stdin of the job: to another client, or
// because it was disconnected for longer than wire.StdinTimeout. Write then discards its bytes.
func (p *Pipe) KeepReading() { p.keepReading.Store(true) }

type writerFunc func(b []byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// output passes on the stdout of the job. After Close it is discarded.
func (p *Pipe) output(b []byte) (int, error) {
	n, err := p.jobOut.Write(b)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return len(b), nil
	}
	return n, err
}

// maxStderr is how much of the stderr of a job is kept for error messages.
const maxStderr = 1 << 10

func (p *Pipe) message(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stderr = append(p.stderr, b...)
	p.stderr = p.stderr[max(0, len(p.stderr)-maxStderr):]
	return len(b), nil
}

// Stderr returns the last part of what the job has written to its stderr.
func (p *Pipe) Stderr() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return string(p.stderr)
}

// Read reads from the stdout of the job.
func (p *Pipe) Read(b []byte) (int, error) { return p.fromJob.Read(b) }

// Write writes to the stdin of the job.
func (p *Pipe) Write(b []byte) (int, error) { return p.input.Write(b) }

// Close closes the stdin of the job, and waits a few seconds for its end. It does not kill the job.
func (p *Pipe) Close() error {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.input.Close()
	p.fromJob.Close()
	timeout := time.AfterFunc(pipeEnd, p.cancel)
	defer timeout.Stop()
	<-p.ended
	p.cancel()
	return nil
}
