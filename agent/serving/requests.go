package serving

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"rcd/agent/tunnel"
)

// ErrClosed means that the program gets no more requests.
var ErrClosed = errors.New("the program is stopping")

// Request is an open request. It implements session.AdmittedRequest.
type Request struct {
	program *Program
	socket  *tunnel.Socket
	probe   bool
	opened  int64 // by Program.clock

	lastUse    atomic.Int64 // by Program.clock
	responding atomic.Bool
}

// Admit opens a request. While the program loads, it waits until ctx ends. A probe is no use of the program.
func (p *Program) Admit(ctx context.Context, probe bool) (*Request, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.socket == nil && !p.closed && ctx.Err() == nil {
		changed := p.changed
		p.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		p.mu.Lock()
	}
	switch {
	case p.closed:
		return nil, ErrClosed
	case p.socket == nil:
		return nil, fmt.Errorf("the program is loading: %w", p.loading)
	}
	r := &Request{program: p, socket: p.socket, probe: probe, opened: p.clock()}
	r.Used()
	p.open[r] = struct{}{}
	return r, nil
}

// Dial connects to the program.
func (r *Request) Dial(ctx context.Context) (net.Conn, error) {
	conn, err := r.socket.Dial(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot connect to the program: %w", err)
	}
	return conn, nil
}

// Used records that bytes have passed.
func (r *Request) Used() {
	now := r.program.clock()
	r.lastUse.Store(now)
	if !r.probe {
		r.program.lastUse.Store(now)
	}
}

// Responding records that the response has begun. From then on, the request counts only while bytes pass.
func (r *Request) Responding() {
	r.Used()
	r.responding.Store(true)
}

// Responded records that bytes of the response have passed.
func (r *Request) Responded() {
	if !r.probe {
		r.program.lastResponse.Store(r.lastUse.Load())
	}
}

// End closes the request.
func (r *Request) End() {
	if r.computes() { // it was a use until now
		r.Used()
	}
	p := r.program
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.open, r)
	if r.computes() && p.health.abandoned <= p.lastResponse.Load() {
		p.health.abandoned = r.opened
	}
	if p.closed && len(p.open) == 0 {
		p.notify()
	}
}

// computes reports whether the program works on a request although no bytes pass.
func (r *Request) computes() bool { return !r.probe && !r.responding.Load() }

// Idle returns the time since the last use, or since the program became ready.
func (p *Program) Idle() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	for r := range p.open {
		if r.computes() {
			return 0
		}
	}
	last := p.lastUse.Load()
	return time.Duration(p.clock() - last)
}

// Close admits no more requests. Open ones continue.
func (p *Program) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.notify()
}

// Finished reports whether each open request is a stream that has been silent for a time.
func (p *Program) Finished(silence time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for r := range p.open {
		if r.computes() || time.Duration(p.clock()-r.lastUse.Load()) < silence {
			return false
		}
	}
	return true
}

// AwaitFinished waits until Finished is true or ctx ends. It must be called after Close.
func (p *Program) AwaitFinished(ctx context.Context, silence time.Duration) {
	poll := time.NewTicker(100 * time.Millisecond)
	defer poll.Stop()
	for {
		p.mu.Lock()
		changed := p.changed
		p.mu.Unlock()
		if p.Finished(silence) {
			return
		}
		select {
		case <-changed:
		case <-poll.C:
		case <-ctx.Done():
			return
		}
	}
}
