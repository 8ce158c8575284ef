// Package await lets a test wait for a condition. It polls with time.Sleep, so inside a
// testing/synctest bubble all its times are virtual.
//
// Only tests and their harnesses import it. Start with True and NoError.
package await

import (
	"cmp"
	"time"
)

const (
	// Timeout is the default limit of a wait. It is long, because the machine may be busy.
	Timeout = time.Minute
	// interval is the default pause, for checks that read memory or a small file.
	interval = 2 * time.Millisecond
)

// T is the part of testing.TB and of testscript.TestScript that a wait needs. As with their
// Fatalf, only the goroutine of the test may wait.
type T interface {
	Fatalf(format string, args ...any)
}

// helper is a T that can report a failure at the line of the caller. A TestScript cannot.
type helper interface{ Helper() }

// True waits until holds returns true, and fails the test after Timeout. what names the condition.
func True(t T, what string, holds func() bool) {
	if h, ok := t.(helper); ok {
		h.Helper()
	}
	Poll{}.True(t, what, holds)
}

// NoError waits until check returns nil, and fails the test with the last error after Timeout.
func NoError(t T, what string, check func() error) {
	if h, ok := t.(helper); ok {
		h.Helper()
	}
	Poll{}.NoError(t, what, check)
}

// Poll is a wait with its own times. The first check is immediate. The last one follows the first
// pause that ends at or after the timeout.
type Poll struct {
	// Timeout limits the wait; zero means the constant Timeout.
	Timeout time.Duration
	// Interval is the pause between two checks; zero means 2 ms.
	Interval time.Duration
	// MaxInterval lets the pause grow to this length, by a tenth of the time since the first check.
	// It is for expensive checks, such as those that start a process. Zero keeps the pause constant.
	MaxInterval time.Duration
}

// True is the function True with the times of p.
func (p Poll) True(t T, what string, holds func() bool) {
	if h, ok := t.(helper); ok {
		h.Helper()
	}
	if !p.Until(holds) {
		t.Fatalf("waited %v for: %s", p.timeout(), what)
	}
}

// NoError is the function NoError with the times of p.
func (p Poll) NoError(t T, what string, check func() error) {
	if h, ok := t.(helper); ok {
		h.Helper()
	}
	var err error
	if !p.Until(func() bool { err = check(); return err == nil }) {
		t.Fatalf("waited %v for: %s: %v", p.timeout(), what, err)
	}
}

// Until waits until holds returns true, and reports whether it did so in time. It is for callers
// that report the failure themselves, and any goroutine may call it.
func (p Poll) Until(holds func() bool) bool {
	shortest := cmp.Or(p.Interval, interval)
	longest := max(shortest, p.MaxInterval)
	for begun := time.Now(); !holds(); {
		waited := time.Since(begun)
		if waited >= p.timeout() {
			return false
		}
		time.Sleep(min(shortest+waited/10, longest))
	}
	return true
}

func (p Poll) timeout() time.Duration { return cmp.Or(p.Timeout, Timeout) }
