package mux

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"
)

const (
	// repeatAfter is the interval at which the same reason of the same host is logged. A peer with
	// a wrong key tries five times a second.
	repeatAfter = time.Minute

	// maxReasons limits the memory, because a peer can choose its address and parts of the reason.
	maxReasons = 256
)

// refusalLog logs rejected connections, once a minute for each host and reason, and at most
// maxReasons a minute. It is safe for concurrent use.
type refusalLog struct {
	logger *slog.Logger

	mu     sync.Mutex // guards the fields below
	begun  time.Time  // of the current minute
	logged map[refusalKey]bool
}

type refusalKey struct{ host, reason string }

func newRefusalLog(logger *slog.Logger) *refusalLog {
	return &refusalLog{logger: logger, logged: map[refusalKey]bool{}}
}

// refused logs err, unless the same error was logged recently.
func (r *refusalLog) refused(remote net.Addr, err error, now time.Time) {
	level := slog.LevelInfo
	if errors.Is(err, io.EOF) {
		level = slog.LevelDebug // a port check without a handshake
	}
	if r.logger.Enabled(context.Background(), level) && r.due(refusalKey{hostOf(remote), reasonOf(err)}, now) {
		r.logger.Log(context.Background(), level, "connection rejected", "remote", remote.String(), "err", err)
	}
}

func (r *refusalLog) due(key refusalKey, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.begun) >= repeatAfter {
		r.begun = now
		clear(r.logged)
	}
	if r.logged[key] || len(r.logged) >= maxReasons {
		return false
	}
	r.logged[key] = true
	return true
}

func hostOf(addr net.Addr) string {
	host, _, err := net.SplitHostPort(addr.String())
	if err != nil {
		return addr.String()
	}
	return host
}

// reasonOf returns the part of an error that does not change with each try. Network errors contain
// the port of the peer.
func reasonOf(err error) string {
	var r *refusal
	var network *net.OpError
	switch {
	case errors.As(err, &r):
		return r.Error()
	case errors.As(err, &network):
		return network.Op + ": " + network.Err.Error()
	}
	return err.Error()
}
