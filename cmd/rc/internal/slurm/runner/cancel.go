package runner

import (
	"context"
	"errors"
	"io"
	"net"

	"rcd/internal/auth/login"
	"rcd/internal/net/localsock"
)

// The token of a job cannot kill it, so scancel without a login lets the program that runs the script end the job.
// A connection to its socket is the request, and the end of that the response. For tasks, rc slurm step has
// such a socket, and srun passes the request on.

// cancelSocketEnv is the variable of a script or a task that names the socket.
const cancelSocketEnv = "RC_BATCH_CANCEL"

// RequestCancel ends the job of sbatch in which the command runs.
func (c *Process) RequestCancel(ctx context.Context) error {
	path := c.Getenv(cancelSocketEnv)
	if path == "" {
		return errors.New("without a login, only an sbatch script and its tasks can cancel their job; exit the job's program, or " + login.Advice(c.Getenv))
	}
	conn, err := localsock.Dial(ctx, path)
	if err != nil {
		return err
	}
	_, _ = io.Copy(io.Discard, conn)
	return conn.Close()
}

// listenCancel delivers the requests of RequestCancel until ctx ends. The receiver closes them.
func listenCancel(ctx context.Context, path string) (<-chan net.Conn, error) {
	listener, err := localsock.Listen(path)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	requests := make(chan net.Conn)
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			select {
			case requests <- conn:
			case <-ctx.Done():
				_ = conn.Close()
			}
		}
	}()
	return requests, nil
}
