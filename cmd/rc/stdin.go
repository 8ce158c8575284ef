package main

import (
	"context"
	"errors"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/term"
)

// readStdin returns in.read, and sets r.stdinRead when it has read data.
func (r *runner) readStdin(in *term.Input) func(context.Context, []byte) (int, error) {
	return func(ctx context.Context, p []byte) (int, error) {
		n, err := in.Read(ctx, p)
		r.stdinRead = r.stdinRead || n > 0
		return n, err
	}
}

// followWithStdin is follow for a job that receives stdin.
func (r *runner) followWithStdin() error {
	in, err := term.OpenInput()
	if err != nil {
		return err
	}
	defer in.Close()
	ctx, cancel := context.WithCancel(r.app.ctx)
	sent := make(chan error, 1)
	go func() {
		_, _, err := r.Client.Attach(ctx, r.Job.ID, client.AttachOptions{
			In: r.readStdin(in), InputOnly: true, Submitter: r.Submitter,
		})
		if !r.stdinRead || ctx.Err() != nil && !errors.Is(err, client.ErrInputLost) {
			err = nil // nothing is missing
		}
		sent <- err
	}()
	err = r.follow()
	cancel()
	r.stdinLost = <-sent
	return err
}
