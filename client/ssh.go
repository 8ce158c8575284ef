package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"rcd/internal/net/httpstream"
	"rcd/model"
	"rcd/wire"
)

// maxSSHServers limits how many SSH servers of a hold can have ended.
const maxSSHServers = 100

// SSHServer starts the SSH server of the hold or job, unless there is one, and returns it. All clients of
// the submitter get the same server, because its request ID depends only on the hold. After its end,
// another one starts. If it cannot run, for example because the host has no sshd, the error contains what
// it has printed.
func (f *Forward) SSHServer(ctx context.Context) (wire.SSHServer, error) {
	server, _, err := f.sshServer(ctx)
	return server, err
}

// sshServer is SSHServer, and also returns the job that runs the server.
func (f *Forward) sshServer(ctx context.Context) (server wire.SSHServer, id string, err error) {
	o := inside(f.in, f.submitter, model.SSHCommand)
	for n := range maxSSHServers {
		o.IdempotencyKey = fmt.Sprintf("sshd-%s-%d", f.in.ID, n)
		var job *wire.Job
		job, err = f.client.Submit(ctx, o)
		switch {
		case errors.Is(err, ErrNotFound): // it ended long ago, and its row was deleted
			continue
		case err != nil:
			return server, "", err
		case Terminal(job):
			err = fmt.Errorf("%d SSH servers of %s have ended; use another hold", n+1, f.in.ID)
			continue
		}
		server, err = f.client.readSSHServer(ctx, job.ID)
		return server, job.ID, err
	}
	return server, "", err
}

// readSSHServer waits for the first line of an SSH server.
func (c *Client) readSSHServer(ctx context.Context, id string) (server wire.SSHServer, err error) {
	var out, stderr bytes.Buffer
	errRead := errors.New("the line is complete")
	_, _, err = c.Stream(ctx, id, StreamOptions{Stderr: &stderr, Stdout: writerFunc(func(p []byte) (int, error) {
		if out.Write(p); bytes.ContainsRune(out.Bytes(), '\n') {
			return 0, errRead
		}
		return len(p), nil
	})})
	switch {
	case errors.Is(err, errRead):
		return server, json.NewDecoder(&out).Decode(&server)
	case err != nil:
		return server, err
	}
	end, err := c.WaitTerminal(ctx, id, 0)
	if err != nil {
		return server, err
	}
	return server, endedOnHost("the SSH server", end, stderr.String())
}

// DialSSH connects to the SSH server of the hold or job, which it starts if necessary. The server accepts
// a login on this connection only with the public key, in the format of authorized_keys. known is called
// with the server before DialSSH returns.
func (f *Forward) DialSSH(ctx context.Context, key string, known func(wire.SSHServer) error) (*Conn, error) {
	for {
		server, job, err := f.sshServer(ctx)
		if err == nil {
			err = known(server)
		}
		if err != nil {
			return nil, err
		}
		s, err := f.connect(ctx, "/socket/"+server.Socket)
		refused, ok := errors.AsType[*httpstream.StatusError](err)
		switch {
		case ok && refused.Status == http.StatusNotFound:
			// The server has ended, but the cluster may not know it yet.
			if _, waitErr := f.client.WaitTerminal(ctx, job, linkEnd); waitErr != nil {
				return nil, err
			}
			continue
		case err != nil:
			return nil, err
		}
		if _, err := io.WriteString(s, key+"\n"); err != nil {
			s.Close()
			return nil, err
		}
		return s, nil
	}
}
