package api

import (
	"context"
	"io"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// A terminal echoes what is typed into the stored output. So the leader makes that output private before it
// passes on the first key, and checks the access of other readers after it has read each record.

// keyboardConn is the stream to the host of a job with a screen.
type keyboardConn struct {
	io.ReadCloser
	frames *io.PipeWriter
}

func (c keyboardConn) Write(p []byte) (int, error) { return c.frames.Write(p) }

func (c keyboardConn) Close() error {
	_ = c.frames.Close() // cannot fail
	return c.ReadCloser.Close()
}

// privateAtFirstKey returns a stream to the host that ends if the output cannot be made private. The client
// then sends its keys again.
func (s *server) privateAtFirstKey(ctx context.Context, who Identity, job *model.Job, host io.ReadWriteCloser) io.ReadWriteCloser {
	if job.Screen == "" || job.Typed {
		return host
	}
	from, to := io.Pipe()
	go func() {
		_ = from.CloseWithError(s.passKeys(ctx, who, job, from, host))
		_ = host.Close() // the stream has failed already
	}()
	return keyboardConn{host, to}
}

func (s *server) passKeys(ctx context.Context, who Identity, job *model.Job, client io.Reader, host io.Writer) error {
	for typed := false; ; {
		frame, err := wire.ReadFrame(client, nil)
		if err == nil && frame.Type == wire.FrameInput && !typed {
			typed = true
			_, err = s.proposeBoth(ctx, &call{who: who}, command.Request{}, command.Request{},
				&command.JobChange{Job: job.Number, By: job.Submitter, Identity: who.Scope, Typed: true})
		}
		if err == nil {
			err = wire.WriteFrame(host, frame)
		}
		if err != nil {
			return err
		}
	}
}

// untilTyped is the output of a job with a screen for a reader who does not own it.
type untilTyped struct {
	relay.Source
	server *server
	job    *model.Job
}

// sourceFor is source for a stream that can outlast the access of its reader.
func (s *server) sourceFor(ctx context.Context, who Identity, want output) (relay.Source, error) {
	source, err := s.source(ctx, want)
	if err != nil || want.job.Screen == "" || want.job.State.Terminal() || want.job.OwnedBy(who.Scope, submitterOf(who, "")) {
		return source, err
	}
	return untilTyped{source, s, want.job}, nil
}

// Next returns the next record, or an error if the output is private by then.
func (u untilTyped) Next(ctx context.Context) (relay.Record, error) {
	record, err := u.Source.Next(ctx)
	if err != nil {
		return nil, err
	}
	v, err := u.server.viewOnce(context.WithoutCancel(ctx), ReadOptions{Stale: true})
	if err != nil {
		return nil, err
	}
	if row := v.Job(u.job.Number); row == nil || row.Typed {
		return nil, &wire.StreamError{Code: string(command.NotJobOwner),
			Message: u.job.Submitter + " has typed into job " + u.job.ID() + ", so only they can read its output; ask them for it"}
	}
	return record, nil
}
