package forward

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/net/httpstream"
)

// Usable returns the end of a message about a port on which nothing listens.
func Usable(ports []uint16) string {
	if len(ports) == 0 {
		return ""
	}
	return "; there are ports " + strings.Trim(strings.ReplaceAll(fmt.Sprint(ports), " ", ", "), "[]")
}

// Port serves the connections to one port.
type Port struct {
	Forward *client.Forward
	Number  uint16
	Logf    func(format string, args ...any) // prints a problem

	mu   sync.Mutex
	last string // the last problem that was printed, "" after a connection; browsers try again often
}

// Outside returns a message if only a process outside of the hold or job listens on the port, otherwise "".
func (s *Port) Outside(ctx context.Context) string {
	remote, err := s.Forward.Dial(ctx, s.Number)
	if err == nil {
		_ = remote.Close()
	}
	if refused, ok := errors.AsType[*httpstream.StatusError](err); ok && refused.Status == http.StatusForbidden {
		return refused.Error()
	}
	return ""
}

// Report prints a problem, unless it is the last one.
func (s *Port) Report(problem string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != problem && problem != "" {
		s.Logf("%s", problem)
	}
	s.last = problem
}

// Serve accepts connections until the listener is closed, and waits for their end.
func (s *Port) Serve(ctx context.Context, l net.Listener) {
	var work sync.WaitGroup
	defer work.Wait()
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		work.Go(func() {
			defer func() { _ = conn.Close() }()
			remote, err := s.Forward.Dial(ctx, s.Number)
			if err != nil {
				if ctx.Err() == nil {
					s.Report(failure.Text(err))
				}
				_ = conn.(*net.TCPConn).SetLinger(0) // the client sees a reset, as from a closed port
				return
			}
			s.Report("")
			join(ctx, conn.(*net.TCPConn), remote)
		})
	}
}

// join copies between two connections until the remote one or ctx ends, and closes both.
func join(ctx context.Context, local *net.TCPConn, remote *httpstream.Stream) {
	end := func() { _, _ = local.Close(), remote.Close() }
	stop := context.AfterFunc(ctx, end)
	defer stop()
	var work sync.WaitGroup
	defer work.Wait()
	defer end()
	work.Go(func() {
		if _, err := io.Copy(remote, local); err != nil {
			_ = remote.Close()
			return
		}
		_ = remote.CloseWrite()
	})
	if _, err := io.Copy(local, remote); err != nil {
		_ = local.SetLinger(0) // the client must not take this for a complete response
	}
}
