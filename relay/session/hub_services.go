package session

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"rcd/wire"
)

// errNoServices means that the agent did not open a connection for service requests in time.
var errNoServices = errors.New("the agent of the host has not opened a connection for requests")

// hostServices tracks the connection on which the leader sends a host the HTTP requests for its
// services. It is guarded by Hub.mu.
type hostServices struct {
	current   *CallSession  // carries new requests; may be nil
	instance  string        // ID of the agent process that opened current
	through   string        // the follower through which current is routed, or "" if direct
	arrived   chan struct{} // closed when the agent next connects; nil if nobody is waiting
	requested time.Time
	asked     uint64 // serial number of the main session on which the agent was last asked to connect
}

// ServeServices serves the connection on which an agent receives service requests, and closes conn
// when it ends. peerHost is the host that conn was authenticated for, or "" for any host. The
// connection ends when this controller's term as leader does, or once the host has opened a newer
// one and the last request on this one has finished.
func (h *Hub) ServeServices(ctx context.Context, conn net.Conn, peerHost string) error {
	role, _ := h.backend.Role()
	hello, err := readServicesHello(conn, peerHost, role)
	if err != nil {
		return errors.Join(fmt.Errorf("session for services of %q: %w", peerHost, err), conn.Close())
	}
	calls, err := NewCallSession(conn, false, h.log)
	if err != nil {
		return err
	}
	defer calls.Close()
	if !h.attachServices(hello, throughOf(conn), calls) {
		return fmt.Errorf("session for services of %q: %w", hello.Host, ErrNotAttached)
	}
	tick := time.NewTicker(callPing)
	defer tick.Stop()
	for replaced := false; ; replaced = !h.isCurrent(hello.Host, calls) {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-role.Epoch.Done():
			return errEpochEnded
		case <-calls.Done():
			return errors.New("connection for services ended")
		case <-tick.C:
			if replaced && calls.yamux.NumStreams() == 0 {
				return errReplaced
			}
		}
	}
}

func readServicesHello(conn net.Conn, peerHost string, role Role) (wire.BytesHello, error) {
	in := &messages{conn: conn}
	msg, err := in.receive(helloTimeout)
	switch hello := msg.BytesHello; {
	case err != nil:
		return wire.BytesHello{}, fmt.Errorf("read hello: %w", err)
	case hello == nil:
		return wire.BytesHello{}, fmt.Errorf("read hello: got %s", describe(msg))
	case !hostAllowed(peerHost, hello.Host) || !role.Leading || role.Term != hello.Term:
		return wire.BytesHello{}, fmt.Errorf("host %q and term %d are not for this leader", hello.Host, hello.Term)
	}
	return *msg.BytesHello, conn.SetReadDeadline(time.Time{})
}

func (h *Hub) attachServices(hello wire.BytesHello, through string, calls *CallSession) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.hosts[hello.Host]
	if e == nil || e.control == nil || e.instance != hello.Instance {
		return false
	}
	if e.calls.arrived != nil {
		close(e.calls.arrived)
	}
	e.calls = hostServices{current: calls, instance: hello.Instance, through: through}
	return true
}

func (h *Hub) isCurrent(host string, calls *CallSession) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.hosts[host]
	return e != nil && e.calls.current == calls
}

// Services returns the connection that carries requests to a host's services. If there is none, it
// asks the host's agent to open one, and waits for up to a second. A retry may succeed after any
// error.
func (h *Hub) Services(ctx context.Context, host string) (*CallSession, error) {
	calls, arrived, err := h.requestServices(host)
	if calls != nil || err != nil {
		return calls, err
	}
	timer := time.NewTimer(bytesRequestInterval)
	defer timer.Stop()
	select {
	case <-arrived:
	case <-timer.C:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if calls, _, err = h.requestServices(host); calls == nil && err == nil {
		err = errNoServices
	}
	return calls, err
}

// requestServices returns the connection for a host's service requests. If there is no usable one,
// it returns a channel that is closed when one arrives, and asks the agent to connect unless
// another caller has just done so.
func (h *Hub) requestServices(host string) (*CallSession, <-chan struct{}, error) {
	h.mu.Lock()
	e := h.hosts[host]
	if e == nil || e.control == nil {
		h.mu.Unlock()
		return nil, nil, ErrNotAttached
	}
	s, control := &e.calls, e.control
	// Reuse the connection only if it comes from the same agent process, through the same follower
	// (if any), as the agent's main session. A connection on an old route may be dead without
	// having reported an error.
	if calls := s.current; calls != nil && !calls.Ended() && s.instance == e.instance && s.through == control.through {
		h.mu.Unlock()
		return calls, nil, nil
	}
	if s.arrived == nil {
		s.arrived = make(chan struct{})
	}
	arrived, request := s.arrived, s.asked != control.serial || time.Since(s.requested) >= bytesRequestInterval
	if request {
		s.requested, s.asked = time.Now(), control.serial
	}
	h.mu.Unlock()
	if request {
		if err := control.orderSession(wire.OrderServices); err != nil {
			return nil, nil, fmt.Errorf("%w: %w", ErrNotAttached, err)
		}
	}
	return nil, arrived, nil
}
