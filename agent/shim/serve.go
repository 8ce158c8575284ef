package shim

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"rcd/model"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// coalesce is the least time between two statuses that report only more output.
	coalesce = 5 * time.Millisecond
	// watcherLimit is the maximum number of connections. Usually there is one agent; there can be
	// more for a short time during a restart.
	watcherLimit = 8
)

// board has the job's status and notifies its listeners.
type board struct {
	mu        sync.Mutex
	status    Status                     // guarded by mu
	listeners map[chan struct{}]struct{} // guarded by mu; each with capacity 1

	ended chan struct{} // closed when the job has ended

	// recent is the file of a spool.Recent, or nil. It is set before a status counts its output.
	recent atomic.Pointer[os.File]
}

func newBoard() *board {
	return &board{status: Status{Phase: Starting}, listeners: make(map[chan struct{}]struct{}), ended: make(chan struct{})}
}

func (b *board) now() Status {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.status
}

func (b *board) change(f func(*Status)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.status.Phase
	f(&b.status)
	for listener := range b.listeners {
		select {
		case listener <- struct{}{}:
		default:
		}
	}
	if before != Ended && b.status.Phase == Ended {
		close(b.ended)
	}
}

func (b *board) grow(length int64) { b.change(func(s *Status) { s.Output = length }) }

func (b *board) listen() (changed chan struct{}, done func()) {
	changed = make(chan struct{}, 1)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.listeners[changed] = struct{}{}
	return changed, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.listeners, changed)
	}
}

// server serves agents on the job's socket.
type server struct {
	board  *board
	kills  chan<- model.Kill
	limits chan<- extendBody
	hello  helloBody
	log    *slog.Logger

	attached *attachment // nil for a job without input
	memory   *os.File    // nil unless the output passes through memory
}

// run accepts connections until the listener is closed. It returns when every agent has received
// the end of the job or has disconnected.
func (s *server) run(listener net.Listener) {
	var watchers sync.WaitGroup
	defer watchers.Wait()
	slots := make(chan struct{}, watcherLimit)
	for {
		conn, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			s.log.Warn("failed to accept a connection", "err", err)
			time.Sleep(coalesce) // for example without free file descriptors
			continue
		}
		select {
		case slots <- struct{}{}:
		default:
			_ = conn.Close()
			continue
		}
		watchers.Go(func() {
			defer func() { <-slots }()
			s.serve(conn)
		})
	}
}

// serve sends statuses to one agent until the job has ended or the agent disconnects.
func (s *server) serve(conn net.Conn) {
	ctx, cancel := context.WithCancel(context.Background())
	var reading sync.WaitGroup
	defer reading.Wait()
	defer cancel()
	defer func() { _ = conn.Close() }()
	l := &line{opened: make(chan struct{}, 1)}
	reading.Go(func() {
		defer cancel()
		s.receiveOrders(ctx, conn, l)
	})
	changed, stop := s.board.listen()
	defer stop()
	if sendWithFile(conn, message{Type: typeHello, Hello: &s.hello}, s.memory) != nil {
		return
	}
	ticker := time.NewTicker(keepalive)
	defer ticker.Stop()
	sentRecent := false
	for {
		status := s.board.now()
		var recent *os.File
		if !sentRecent {
			recent = s.board.recent.Load()
			sentRecent = recent != nil
		}
		if sendWithFile(conn, message{Type: typeStatus, Status: status.body()}, recent) != nil || status.Phase == Ended {
			return
		}
		// Limit the rate during output; the end of the job is sent immediately.
		pause := time.NewTimer(coalesce)
		select {
		case <-pause.C:
		case <-s.board.ended:
		case <-ctx.Done():
		}
		pause.Stop()
		select {
		case <-changed:
		case <-ticker.C:
		case <-l.opened:
			s.sendInputState(ctx, conn, l.writer)
			return
		case <-s.board.ended:
		case <-ctx.Done():
			return
		}
	}
}

// receiveOrders handles the messages of an agent. It returns when the agent disconnects, sends
// nothing for too long or sends an invalid message.
func (s *server) receiveOrders(ctx context.Context, conn net.Conn, l *line) {
	for {
		m, err := receive(conn)
		if err != nil || l.readRaw(conn, m.Input) != nil {
			return
		}
		switch {
		case m.Type == typePing:
		case m.Type == typeKill && m.Kill != nil:
			select {
			case s.kills <- *m.Kill:
			case <-s.board.ended:
				return
			case <-ctx.Done():
				return
			}
		case m.Type == typeExtend && m.Extend != nil:
			select {
			case s.limits <- *m.Extend:
			case <-s.board.ended:
				return
			case <-ctx.Done():
				return
			}
		case !s.handleAttached(l, m):
			s.log.Warn("received an invalid message from an agent", "type", m.Type)
			return
		}
	}
}
