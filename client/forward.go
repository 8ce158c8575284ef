package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	"rcd/internal/net/httpstream"
	"rcd/internal/text/oldtext"
	"rcd/model"
	"rcd/wire"
)

// Forward connects to the processes in a hold or job. One process on its host serves all connections. It
// is a job inside, which the first connection starts, and again if it was lost. Safe for concurrent use.
type Forward struct {
	client    *Client
	in        *wire.Job
	submitter string

	mu   sync.Mutex // also held while a link is opened
	link *link      // nil before the first connection
}

// link is a connection to the process on the host.
type link struct {
	job  string
	pipe *Pipe
	http *http.ClientConn
}

// Forward returns a Forward for a hold or running job of a submitter. It sends no request.
func (c *Client) Forward(in *wire.Job, submitter string) *Forward {
	return &Forward{client: c, in: in, submitter: submitter}
}

// inside returns the options of a job inside a hold or another job.
func inside(in *wire.Job, submitter string, command []string) SubmitOptions {
	o := SubmitOptions{Command: command, Submitter: submitter}
	if in.Kind == model.KindHold.String() {
		o.Hold = in.ID
	} else {
		o.Job = in.ID
	}
	return o
}

// Ports returns the ports on which processes of the hold or job listen, sorted. The errors are those of
// Dial.
func (f *Forward) Ports(ctx context.Context) (ports []uint16, err error) {
	err = f.use(ctx, func(c *http.ClientConn) error {
		text, err := httpstream.Get(ctx, c, "/ports")
		if err != nil {
			return err
		}
		return json.Unmarshal(text, &ports)
	})
	return ports, err
}

// Dial connects to a port on which a process of the hold or job listens. The end of ctx after that does
// not close the connection. The error is a *httpstream.StatusError if no process listens there, and
// otherwise that of a submit, such as ErrHoldEnded, or the end of the process on the host.
func (f *Forward) Dial(ctx context.Context, port uint16) (*Conn, error) {
	return f.connect(ctx, "/port/"+strconv.Itoa(int(port)))
}

func (f *Forward) connect(ctx context.Context, path string) (s *httpstream.Stream, err error) {
	err = f.use(ctx, func(c *http.ClientConn) (err error) {
		s, err = httpstream.Connect(ctx, c, path)
		return err
	})
	return s, err
}

// use calls request with the link. If the link has been lost, it tries again with another one.
func (f *Forward) use(ctx context.Context, request func(*http.ClientConn) error) error {
	for retry := true; ; retry = false {
		l, err := f.open(ctx)
		if err != nil {
			return err
		}
		err = request(l.http)
		if _, refused := errors.AsType[*httpstream.StatusError](err); err == nil || refused || ctx.Err() != nil {
			return err
		}
		f.mu.Lock()
		if f.link == l {
			f.link = nil
		}
		f.mu.Unlock()
		why := f.client.explainEnd(ctx, l)
		if !retry {
			return why
		}
	}
}

// open returns the link, and opens it if there is none.
func (f *Forward) open(ctx context.Context) (*link, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.link != nil && f.link.http.Err() == nil {
		return f.link, nil
	}
	o := inside(f.in, f.submitter, model.ForwardCommand)
	o.Stdio = model.StdioPipe.String()
	job, err := f.client.Submit(ctx, o)
	if err != nil {
		return nil, err
	}
	l := &link{job: job.ID, pipe: f.client.OpenPipe(ctx, job.ID, f.submitter)}
	if l.http, err = httpstream.NewClient(ctx, l.pipe); err != nil {
		return nil, f.client.explainEnd(ctx, l)
	}
	f.link = l
	return l, nil
}

// linkEnd limits the wait for the end of the process on the host.
const linkEnd = 10 * time.Second

// explainEnd closes a link that was lost, and returns why.
func (c *Client) explainEnd(ctx context.Context, l *link) error {
	l.pipe.Close()
	end, err := c.WaitTerminal(ctx, l.job, linkEnd)
	if err != nil {
		return fmt.Errorf("the connection to the host was lost; job %s may still be running there", l.job)
	}
	return endedOnHost("the process for connections", end, l.pipe.Stderr())
}

// endedOnHost returns the error for a process of rc that has ended on a host. stderr is the last part of
// what it has written there.
func endedOnHost(what string, end *wire.Job, stderr string) error {
	err := fmt.Errorf("%s on host %s has ended: %s", what, end.Host(), endOf(end))
	if end.Code == model.EndStartFailed.String() {
		cause, diskFull := oldtext.StartFailure(endOf(end))
		if diskFull {
			return fmt.Errorf("%s's disk is full", end.Host())
		}
		err = fmt.Errorf("%s could not start %s: %s", end.Host(), what, cmp.Or(cause, "the cause is unknown"))
	}
	if text := oneLine(stderr); text != "" {
		return fmt.Errorf("%w (%s)", err, text)
	}
	return err
}

// Close closes all connections.
func (f *Forward) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.link != nil {
		f.link.http.Close()
		f.link.pipe.Close()
		f.link = nil
	}
}
