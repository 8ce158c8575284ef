package agent

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"rcd/internal/net/localsock"
)

// A running agent serves the commands of `rcd agent` on a socket in its data directory: one
// connection with one line of JSON in each direction. Both sides ignore unknown fields. The version
// increases when a command changes its meaning.
const (
	controlSocket  = "control.sock"
	controlVersion = 1
	controlTimeout = 10 * time.Second
	controlLimit   = 4 << 20 // of one line, in bytes: a status of 256 devices takes 100 KiB
	controlAtOnce  = 16      // connections; others wait
)

// The commands.
const (
	doStatus = "status"
	doDrain  = "drain" // request a drain of this host; returns the remaining jobs
	// doShutdown kills all jobs because the host is shutting down; returns those that are not reported.
	doShutdown = "shutdown"
)

type controlRequest struct {
	Version int    `json:"version"`
	Do      string `json:"do"`
	Off     bool   `json:"off,omitempty"`  // cancel the drain
	Kill    bool   `json:"kill,omitempty"` // kill the remaining jobs
	Reason  string `json:"reason,omitempty"`
	By      string `json:"by,omitempty"`      // who requested the drain; see wire.HostDrain
	WaitMS  int64  `json:"wait_ms,omitempty"` // how long to wait for a leader
	Watch   bool   `json:"watch,omitempty"`   // of a drain: change nothing
}

type controlAnswer struct {
	Version int `json:"version"`
	// Error is why nothing was done, for display.
	Error  string   `json:"error,omitempty"`
	Jobs   []string `json:"jobs,omitempty"` // that remain on the host
	Status *Status  `json:"status,omitempty"`
}

// openControl serves the control socket until the agent stops. Errors are only logged: the agent
// can serve its jobs without the socket.
func (a *agent) openControl() {
	l, err := localsock.Listen(filepath.Join(a.config.DataDir, controlSocket))
	if err != nil {
		a.log.Error("cannot open the control socket; rcd agent drain and status will not work", "err", err)
		return
	}
	a.wait.Go(func() { a.serveControl(l) })
}

func (a *agent) serveControl(l net.Listener) {
	defer os.Remove(filepath.Join(a.config.DataDir, controlSocket)) // clients handle a stale socket
	stop := context.AfterFunc(a.ctx, func() { l.Close() })
	defer stop()
	var wait sync.WaitGroup
	defer wait.Wait()
	slots := make(chan struct{}, controlAtOnce)
	for {
		conn, err := l.Accept()
		if err != nil {
			if a.ctx.Err() == nil {
				a.log.Error("control socket failed; restart the agent to use rcd agent drain (jobs keep running)", "err", err)
			}
			return
		}
		select {
		case slots <- struct{}{}:
		case <-a.ctx.Done():
			conn.Close()
			return
		}
		wait.Go(func() {
			defer func() { <-slots }()
			defer conn.Close()
			stop := context.AfterFunc(a.ctx, func() { conn.Close() })
			defer stop()
			if err := a.answerControl(conn); err != nil && a.ctx.Err() == nil {
				a.log.Warn("control connection failed", "err", err)
			}
		})
	}
}

func (a *agent) answerControl(conn net.Conn) error {
	if _, err := localsock.CheckPeer(conn); err != nil {
		return err
	}
	var request controlRequest
	if err := readLine(conn, &request, controlTimeout); err != nil {
		return fmt.Errorf("read request: %w", err)
	}
	answer := a.control(request)
	answer.Version = controlVersion
	if answer.Error == "" {
		status := a.status()
		answer.Status = &status
	}
	return writeLine(conn, answer)
}

// control executes a command.
func (a *agent) control(r controlRequest) (answer controlAnswer) {
	var err error
	switch {
	case r.Version > controlVersion:
		err = fmt.Errorf("the running agent is older than this command; restart it (jobs keep running) and try again")
	case r.Do == doStatus:
	case r.Do == doDrain:
		answer.Jobs, err = a.drain(r)
	case r.Do == doShutdown:
		answer.Jobs, err = a.shutDown(r)
	default:
		err = fmt.Errorf("the running agent does not support %q; restart it with this release (jobs keep running) and try again", r.Do)
	}
	if err != nil {
		answer.Error = err.Error()
	}
	return answer
}

var (
	// errNoAgent means that no agent serves the data directory.
	errNoAgent = errors.New("no agent is running")
	// errRefused means that the agent has rejected the request and changed nothing.
	errRefused = errors.New("rejected by the agent")
)

// ask sends a request to the agent of a data directory. After errNoAgent and errRefused nothing was
// done. After other errors the request may have been executed; it is safe to repeat.
func ask(ctx context.Context, dir string, request controlRequest) (controlAnswer, error) {
	timeout := controlTimeout + time.Duration(request.WaitMS)*time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := localsock.Dial(ctx, filepath.Join(dir, controlSocket))
	if errors.Is(err, localsock.ErrNoServer) {
		return controlAnswer{}, errNoAgent
	}
	if err != nil {
		return controlAnswer{}, fmt.Errorf("connect to the agent: %w", err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	request.Version = controlVersion
	var answer controlAnswer
	if err := writeLine(conn, request); err != nil {
		return answer, fmt.Errorf("send request to the agent: %w", err)
	}
	if err := readLine(conn, &answer, timeout); err != nil {
		return answer, fmt.Errorf("the agent does not respond: %w", err)
	}
	if answer.Error != "" {
		return answer, fmt.Errorf("%w: %s", errRefused, answer.Error)
	}
	if answer.Status == nil {
		return answer, fmt.Errorf("%w: the response has no status", errRefused)
	}
	return answer, nil
}

func writeLine(conn net.Conn, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if err := conn.SetWriteDeadline(time.Now().Add(controlTimeout)); err != nil {
		return err
	}
	_, err = conn.Write(append(data, '\n'))
	return err
}

func readLine(conn net.Conn, v any, timeout time.Duration) error {
	if err := conn.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	line, err := bufio.NewReader(io.LimitReader(conn, controlLimit)).ReadBytes('\n')
	if err != nil {
		return err
	}
	return json.Unmarshal(line, v)
}
