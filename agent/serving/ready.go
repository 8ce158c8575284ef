package serving

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"rcd/agent/tunnel"
	"rcd/model"
)

const (
	// The pause between two probes is a tenth of the time that the program has loaded, within these limits.
	firstPause = 20 * time.Millisecond
	lastPause  = time.Second
	// requestPause is the least pause after a request, because programs print a line for each.
	requestPause = 500 * time.Millisecond
	// probeTimeout allows for a path that runs the model.
	probeTimeout = 30 * time.Second
	// otherPortsEvery is how often the other ports of a loading program are listed, which reads all processes.
	otherPortsEvery = 10 * time.Second
)

var (
	errNotStarted = errors.New("its process has not started")
	errPortClosed = errors.New("it has closed its port")
	errTimedOut   = errors.New("timed out")
)

// Watcher has the parameters of Watch.
type Watcher struct {
	Processes func() (map[int]bool, error) // returns the PIDs of the job
	Started   time.Time                    // when the job's process started
	Timeout   time.Duration                // for loading
	Ready     func()                       // called each time that the program has become ready
	Monitors  func() bool                  // reports whether a program that was ready must keep passing probes
	Log       *slog.Logger
}

// Watch probes the program. It returns nil when ctx ends, or an error for the owner if the program has not
// become ready in time, or has failed its probes for too long since.
func (p *Program) Watch(ctx context.Context, w Watcher) error {
	since := w.Started
	if p.Listener() != "" {
		since = time.Now()
	}
	for {
		socket, err := p.awaitReady(ctx, w, since)
		if socket == nil {
			return err
		}
		if err := p.setReady(socket); err != nil {
			w.Log.Warn("failed to store that a service is ready", "err", err)
		}
		w.Ready()
		err = p.monitor(ctx, w, socket.Open, func() error { return get(ctx, socket, p.stored.Serves.Ready) })
		if err != nil || ctx.Err() != nil {
			return err
		}
		since = time.Now()
		p.setLoading(errPortClosed)
	}
}

// awaitReady returns the socket of the program once it is ready. Without a socket, the error is that of Watch.
func (p *Program) awaitReady(ctx context.Context, w Watcher, since time.Time) (*tunnel.Socket, error) {
	var hint string
	hinted := since
	for {
		socket, err := p.probe(ctx, w)
		pause := firstPause
		cause := errPortClosed // all users see it, so it names no port
		switch {
		case ctx.Err() != nil:
			return nil, nil
		case err == nil:
			return socket, nil
		case socket != nil:
			pause, cause = requestPause, err
		case errors.Is(err, tunnel.ErrForeignListener):
			err = fmt.Errorf("port %d belongs to a process outside of the job", p.Port())
		case errors.Is(err, tunnel.ErrNoListener):
			if time.Since(hinted) >= min(otherPortsEvery, w.Timeout/2) {
				hint, hinted = otherPorts(w), time.Now()
			}
			err = fmt.Errorf("it does not listen on port %d%s", p.Port(), hint)
		}
		p.setLoading(err)
		if p.Listener() != "" && w.Monitors() {
			if err := p.recordProbe(cause); err != nil {
				return nil, err
			}
		}
		loaded := time.Since(since)
		if loaded >= w.Timeout {
			return nil, fmt.Errorf("the program was not ready after %s: %w", model.FormatDuration(w.Timeout), err)
		}
		if !sleep(ctx, min(max(loaded/10, pause), lastPause)) {
			return nil, nil
		}
	}
}

// otherPorts returns the end of a message about a program that does not listen on its port.
func otherPorts(w Watcher) string {
	pids, err := w.Processes()
	if err != nil {
		return ""
	}
	ports, err := tunnel.Ports(pids)
	if err != nil || len(ports) == 0 {
		return ""
	}
	list := strings.Trim(strings.ReplaceAll(fmt.Sprint(ports[:min(len(ports), 5)]), " ", ", "), "[]")
	return ", only on " + list + "; its command must use {port} or $PORT"
}

// probe returns the socket of the program if it has one, and an error unless it is ready.
func (p *Program) probe(ctx context.Context, w Watcher) (*tunnel.Socket, error) {
	socket, err := tunnel.FindSocket(p.Port(), w.Processes)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	path, known := p.stored.Serves.Ready, p.stored.Socket == socket.ID()
	p.mu.Unlock()
	if known { // after a restart of the agent, or the exit of one of several workers
		return socket, nil
	}
	return socket, get(ctx, socket, path)
}

// get returns nil if a request for a path gets a status of 2xx, or the path is "". It follows no redirect.
func get(ctx context.Context, socket *tunnel.Socket, path string) error {
	if path == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	// Ollama and Jupyter refuse other names.
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://localhost:%d%s", socket.Address().Port(), path), nil)
	if err != nil {
		return err
	}
	request.Header.Set("User-Agent", "rc-probe")
	transport := &http.Transport{
		DisableKeepAlives: true, MaxResponseHeaderBytes: 1 << 20,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return socket.Dial(ctx) },
	}
	// Callers see these errors, so they have no query and nothing that the program has sent.
	path, _, _ = strings.Cut(path, "?")
	response, err := transport.RoundTrip(request)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("GET %s %w", path, errTimedOut)
	}
	if err != nil {
		return fmt.Errorf("GET %s got no HTTP response", path)
	}
	_ = response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("GET %s returned status %d", path, response.StatusCode)
	}
	return nil
}

// setReady admits requests, also after an error.
func (p *Program) setReady(socket *tunnel.Socket) error {
	p.mu.Lock()
	fresh := p.stored.Socket != socket.ID()
	if fresh {
		p.health.pass(p.clock())
	}
	if p.stored.Listener == "" {
		p.lastUse.Store(p.clock())
	}
	p.stored.Listener, p.stored.Socket = socket.Address().String(), socket.ID()
	p.socket, p.loading = socket, nil
	p.notify()
	p.mu.Unlock()
	if fresh {
		return p.Save()
	}
	return nil
}

func (p *Program) setLoading(why error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.socket, p.loading = nil, why
}

// sleep waits for a time, and returns false if ctx has ended before.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
