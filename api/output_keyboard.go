package api

import (
	"context"
	"io"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// A terminal echoes keyboard input, which may include passwords, into the job's stored logs. The
// leader therefore restricts the logs to the job's owner before it forwards the first keystroke. If
// other users are already streaming the logs, their access is rechecked after each record is read.

// keyboardConn is a stream to the host of a job that runs in a terminal. Writes go through
// passKeys, which makes the job's logs private before it forwards a keystroke.
type keyboardConn struct {
	io.ReadCloser
	frames *io.PipeWriter
}

func (c keyboardConn) Write(p []byte) (int, error) { return c.frames.Write(p) }

func (c keyboardConn) Close() error {
	_ = c.frames.Close() // cannot fail
	return c.ReadCloser.Close()
}

// privateAtFirstKey wraps the stream to a job's host so that the first keystroke makes the job's
// logs private. If that fails, the stream closes and the client resends its keystrokes.
func (s *server) privateAtFirstKey(ctx context.Context, who Identity, job *model.Job, host io.ReadWriteCloser) io.ReadWriteCloser {
	if job.Screen == "" || job.Typed {
		return host
	}
	from, to := io.Pipe()
	go func() {
		_ = from.CloseWithError(s.passKeys(ctx, who, job, from, host))
		_ = host.Close() // the stream has already failed, so this error adds nothing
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

// untilTyped is a log stream for a user who is watching another user's terminal job. The stream
// fails once the job's owner types into the terminal, because that makes the logs private.
type untilTyped struct {
	relay.Source
	server *server
	job    *model.Job
}

// sourceFor opens a job's logs for the caller who. Unlike the stream from s.source, the returned
// stream fails if the job's owner makes the logs private, by typing, while another user is reading.
func (s *server) sourceFor(ctx context.Context, who Identity, want output) (relay.Source, error) {
	source, err := s.source(ctx, want)
	if err != nil || want.job.Screen == "" || want.job.State.Terminal() || want.job.OwnedBy(who.Scope, submitterOf(who, "")) {
		return source, err
	}
	return untilTyped{source, s, want.job}, nil
}

// Next returns the next record, or an error if the logs have become private.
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
