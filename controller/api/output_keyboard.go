package api

import (
	"context"
	"io"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// A terminal echoes keyboard input, which may include passwords, into the job's stored logs. The
// leader therefore restricts the logs to the job's owner before it forwards the first keystroke. That
// also ends the streams that other users have open; see whileAllowed.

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
func (s *server) privateAtFirstKey(ctx context.Context, who auth.Identity, job *model.Job, host io.ReadWriteCloser) io.ReadWriteCloser {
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

func (s *server) passKeys(ctx context.Context, who auth.Identity, job *model.Job, client io.Reader, host io.Writer) error {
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
