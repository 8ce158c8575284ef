package bubble

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// onLink runs test with both ends of a connection whose link has a rate, as for Network.Limit.
func onLink(t *testing.T, name string, rate int, test func(t *testing.T, near, far net.Conn)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := NewNetwork()
			a, b := net.Pipe()
			near, far := n.join(a, b, "box", "c1:7001")
			defer func() { _, _ = near.end(), far.end() }()
			n.Limit("c1", rate)
			test(t, near, far)
		})
	})
}

// pendingCall is a Read or a Write in another goroutine.
type pendingCall chan error

var errStillBlocked = errors.New("still blocked")

// startCall reads or writes 100 bytes. It returns when the call has returned or blocks.
func startCall(call func([]byte) (int, error)) pendingCall {
	result := make(pendingCall, 1)
	go func() {
		_, err := call(make([]byte, 100))
		result <- err
	}()
	synctest.Wait()
	return result
}

// want checks the result that the call has without any more virtual time.
func (c pendingCall) want(t *testing.T, what string, want error) {
	t.Helper()
	synctest.Wait()
	got := errStillBlocked
	if len(c) > 0 {
		got = <-c
	}
	if !errors.Is(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// The Close of yamux holds a mutex until its writer has returned, and its reader waits for that mutex.
// The virtual clock stands still meanwhile, so a write that waits for its deadline never returns.
func TestAClosedConnectionNeverBlocks(t *testing.T) {
	for name, rate := range map[string]int{"silent": 0, "slow": 1, "fast": 1 << 40} {
		onLink(t, name, rate, func(t *testing.T, near, _ net.Conn) {
			read, write := startCall(near.Read), startCall(near.Write)
			if err := near.Close(); err != nil {
				t.Fatal(err)
			}
			read.want(t, "read during Close", net.ErrClosed)
			write.want(t, "write during Close", net.ErrClosed)
			for _, deadline := range []time.Time{time.Now().Add(time.Second), {}} {
				if err := near.SetDeadline(deadline); !errors.Is(err, net.ErrClosed) {
					t.Errorf("deadline after Close: %v, want %v", err, net.ErrClosed)
				}
				startCall(near.Read).want(t, "read with a new deadline", net.ErrClosed)
				startCall(near.Write).want(t, "write with a new deadline", net.ErrClosed)
				if t.Failed() {
					return // a second blocked write would stop the clock
				}
			}
		})
	}
}

func TestNothingCrossesASilentLinkAfterClose(t *testing.T) {
	onLink(t, "silent", 0, func(t *testing.T, near, far net.Conn) {
		read := startCall(far.Read)
		if err := near.Close(); err != nil {
			t.Fatal(err)
		}
		_ = near.SetWriteDeadline(time.Time{})
		startCall(near.Write)
		time.Sleep(time.Hour)
		read.want(t, "read at the other end", errStillBlocked)
	})
}

func TestANewDeadlineAppliesToAWriteThatWaitsForItsLink(t *testing.T) {
	for name, rate := range map[string]int{"silent": 0, "slow": 1} {
		onLink(t, name, rate, func(t *testing.T, near, _ net.Conn) {
			expireIn := func(d time.Duration) {
				if err := near.SetWriteDeadline(time.Now().Add(d)); err != nil {
					t.Fatal(err)
				}
			}
			expireIn(time.Second)
			write := startCall(near.Write)
			expireIn(time.Minute)
			time.Sleep(2 * time.Second)
			write.want(t, "write with a later deadline", errStillBlocked)
			expireIn(-time.Second)
			write.want(t, "write with a past deadline", os.ErrDeadlineExceeded)
		})
	}
}
