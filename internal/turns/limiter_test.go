package turns

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const (
	patience = 500 * time.Millisecond
	response = 50 * time.Millisecond // the time that a read of a flood spends in its slot
)

// flood runs loops of reads until the returned function is called, which returns how many were served.
func flood(l *Limiter, loops int, user, route, address string) (stop func() int64) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	var served atomic.Int64
	for range loops {
		running.Go(func() {
			for ctx.Err() == nil {
				r := l.Request(user, route, address)
				if r.Wait(ctx) == nil {
					time.Sleep(response)
					served.Add(1)
				}
				r.Release(0)
			}
		})
	}
	return func() int64 {
		cancel()
		running.Wait()
		return served.Load()
	}
}

// running returns a request that has a slot.
func running(t *testing.T, l *Limiter, user, route string) *Request {
	t.Helper()
	r := l.Request(user, route, "")
	if err := r.Wait(t.Context()); err != nil {
		t.Fatalf("%s got no slot for %s: %v", user, route, err)
	}
	return r
}

func wantBusy(t *testing.T, l *Limiter, user, route string) {
	t.Helper()
	begun := time.Now()
	if err := l.Request(user, route, "").Wait(t.Context()); !errors.Is(err, ErrBusy) || time.Since(begun) != patience {
		t.Fatalf("%s, %s: %v after %v, want ErrBusy after %v", user, route, err, time.Since(begun), patience)
	}
}

func TestAnOccasionalReadWaitsForOneResponseOfAFlood(t *testing.T) {
	for name, test := range map[string]struct {
		flooders             int
		user, route, address string
	}{
		"another user":                   {1, "ann", "state", "a"},
		"another user, and twenty flood": {20, "ann", "state", "a"},
		"another route of the flooder":   {1, "user0", "ps", "a"},
		"another machine of the flooder": {1, "user0", "state", "b"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := New(1, patience, nil)
				for i := range test.flooders {
					defer flood(l, 200/test.flooders, fmt.Sprint("user", i), "state", "a")()
				}
				time.Sleep(2 * time.Second)
				for range 100 { // for longer than forgetAfter
					time.Sleep(333 * time.Millisecond)
					r, begun := l.Request(test.user, test.route, test.address), time.Now()
					err := r.Wait(t.Context())
					waited := time.Since(begun)
					time.Sleep(time.Millisecond)
					r.Release(0)
					if err != nil || waited > response {
						t.Fatalf("%v after %v, want a slot within %v", err, waited, response)
					}
				}
			})
		})
	}
}

func TestMoreLoopsOrAddressesDoNotIncreaseAUsersShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(1, patience, nil)
		for i := range 50 {
			defer flood(l, 4, "ann", "state", fmt.Sprint(i))()
		}
		stop := flood(l, 2, "bob", "state", "")
		time.Sleep(200 * response)
		if served := stop(); served < 95 || served > 105 {
			t.Errorf("bob got %d of 200 responses, want half", served)
		}
	})
}

func TestSlotsAreLimitedPerUserAndInTotal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(3, patience, nil)
		first := running(t, l, "ann", "state")
		running(t, l, "ann", "ps")
		wantBusy(t, l, "ann", "jobs")
		running(t, l, "bob", "state")
		wantBusy(t, l, "eve", "state")
		first.Release(0)
		running(t, l, "eve", "state")
	})
}

func TestARequestWhoseClientHasGoneGetsNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var history History
		l := New(1, patience, &history)
		first := running(t, l, "ann", "state")
		ctx, cancel := context.WithTimeout(t.Context(), patience/2)
		defer cancel()
		if err := l.Request("bob", "state", "").Wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("in the queue: %v", err)
		}
		first.Release(0)
		if err := l.Request("bob", "state", "").Wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("with a free slot: %v", err)
		}
		running(t, l, "eve", "state")
		if counts := history.Recent(); slices.ContainsFunc(counts, func(c Count) bool { return c.Rejected > 0 }) {
			t.Errorf("%+v, want no rejection", counts)
		}
	})
}

func TestAUsersMemoryIsLimitedButAnyResponseCanBeDelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(1, patience, nil)
		running(t, l, "ann", "state").Release(MaxUserBytes - 1)
		huge := running(t, l, "ann", "state")
		huge.Release(10 * maxBytes)
		wantBusy(t, l, "ann", "state")
		running(t, l, "ann", "ps").Release(0)
		running(t, l, "bob", "state").Release(1)
		wantBusy(t, l, "bob", "state") // the total is exceeded

		time.AfterFunc(patience/2, func() { huge.Release(0) })
		running(t, l, "ann", "state").Release(1)
		wantBusy(t, l, "ann", "state") // only her own limit is reached
		running(t, l, "bob", "state")
	})
}

func TestAnAdmittedRequestContinuesDespiteTheLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(1, patience, nil)
		paused := running(t, l, "ann", "devices")
		paused.Release(MaxUserBytes)
		other := running(t, l, "bob", "state")
		var next sync.WaitGroup
		next.Go(func() { // it is in the queue first, and needs the memory
			if err := l.Request("ann", "devices", "").Wait(t.Context()); err != nil {
				t.Errorf("the next request: %v", err)
			}
		})
		synctest.Wait()
		time.AfterFunc(patience/2, func() { other.Release(0) })
		if err := paused.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		paused.Release(0)
		next.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if err := paused.Wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%v, want it to wait until its context ends", err)
		}
	})
}

func TestIdleUsersAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(1, patience, nil)
		running(t, l, "ann", "state").Release(0)
		running(t, l, "bob", "state").Release(MaxUserBytes)
		time.Sleep(forgetAfter)
		wantBusy(t, l, "bob", "state")
		if len(l.users) != 1 || len(l.waiting) != 0 {
			t.Errorf("%d users, of which %d wait; want only bob, who keeps memory", len(l.users), len(l.waiting))
		}
	})
}

func TestTheHistoryCoversTheLastMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var history History
		l := New(1, patience, &history)
		for range 3 {
			running(t, l, "bob", "job").Release(0)
			time.Sleep(periodLength)
		}
		running(t, l, "ann", "state")
		wantBusy(t, l, "ann", "state")
		for _, want := range [][]Count{{{"ann", 2, 1}, {"bob", 3, 0}}, {{"ann", 2, 1}, {"bob", 2, 0}}, nil} {
			if got := history.Recent(); !slices.Equal(got, want) {
				t.Errorf("%+v, want %+v", got, want)
			}
			time.Sleep(30 * time.Second)
		}
	})
}
