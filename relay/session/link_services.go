package session

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"rcd/internal/net/mux"
	"rcd/internal/net/progress"
	"rcd/wire"
)

// serviceLink owns the connections on which an agent receives requests for services. They stay open
// when the agent's main session with the leader breaks, because closing one would abort its
// requests, which cannot resume on a new connection.
type serviceLink struct {
	wait    sync.WaitGroup
	dialing atomic.Uint64 // Raft term for which a connection is being opened, or 0

	// These are used only by the goroutine of Link.Run.
	term   uint64
	ofTerm context.Context
	cancel context.CancelFunc // nil before the first session
}

// dial opens a connection for service requests to the leader of the given Raft term, in the
// background, unless one is already being opened. It closes any connections from other terms.
func (s *serviceLink) dial(l *Link, to Route, term uint64) {
	if s.cancel == nil || s.term != term {
		s.drop()
		s.term = term
		s.ofTerm, s.cancel = context.WithCancel(context.Background())
	}
	if s.dialing.Swap(term) == term {
		return
	}
	ctx := s.ofTerm
	s.wait.Go(func() {
		conn, err := openServices(ctx, l, to, term)
		s.dialing.CompareAndSwap(term, 0)
		if err == nil {
			err = servePrograms(ctx, l, conn)
		}
		l.log.Debug("session for services ended", "controller", to, "err", err)
	})
}

func (s *serviceLink) drop() {
	if s.cancel != nil {
		s.cancel()
	}
}

// shut ends all sessions and waits for their goroutines.
func (s *serviceLink) shut() {
	s.drop()
	s.wait.Wait()
}

func openServices(ctx context.Context, l *Link, to Route, term uint64) (net.Conn, error) {
	if l.config.DialServices == nil {
		return nil, errors.New("this host runs no services")
	}
	ctx, cancel := progress.WithTimeout(ctx, bulkDialTimeout)
	defer cancel()
	conn, err := l.config.DialServices(ctx, to)
	if err != nil {
		return nil, err
	}
	out := &messages{conn: conn}
	if err := out.send(wire.AgentMessage{BytesHello: &wire.BytesHello{Host: l.config.Host, Instance: l.config.Instance, Term: term}}); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

func servePrograms(ctx context.Context, l *Link, conn net.Conn) error {
	calls, err := NewCallSession(conn, true, l.log)
	if err != nil {
		return err
	}
	p := &programs{handler: l.handler, idle: map[programKey][]*programConn{}}
	defer p.close()
	return calls.Serve(ctx, p.serve)
}

// DialServices implements LinkConfig.DialServices using an agent's dialer.
func DialServices(ctx context.Context, d *mux.Dialer, to Route) (net.Conn, error) {
	dial, addr := d.Dial, to.Addr
	if to.Through != "" {
		dial, addr = d.DialThrough, to.Through
	}
	conn, err := dial(ctx, addr, mux.Services)
	if err != nil {
		return nil, err // avoid returning a nil *mux.Conn in a non-nil net.Conn
	}
	return conn, nil
}
