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

// A long list takes a second to compute and has 32 MiB, like the state with 50,000 queued jobs.
const (
	listSteps     = 512
	listStep      = 2 * time.Millisecond
	listStepBytes = 64 << 10
)

// compute computes a list in steps, and reports whether it got a slot.
func compute(ctx context.Context, r *Request, steps int64) bool {
	defer r.Release(0)
	for step := range steps {
		if r.Yield(ctx, step*listStepBytes) != nil {
			return false
		}
		time.Sleep(listStep)
	}
	return true
}

func TestLongListsDelayAShortOneByTimeSlicesAndHaveBoundedMemory(t *testing.T) {
	for _, test := range []struct{ slots, users, loops int }{{1, 1, 1}, {1, 2, 1}, {1, 3, 1}, {1, 3, 10}, {1, 20, 2}, {4, 3, 10}} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := New(test.slots, patience, nil)
				ctx, cancel := context.WithCancel(t.Context())
				var loops sync.WaitGroup
				served := make([]atomic.Int64, test.users)
				for i := range test.users * test.loops {
					loops.Go(func() {
						for user := i % test.users; ctx.Err() == nil; {
							if compute(ctx, l.Request(fmt.Sprint("user", user), "state", ""), listSteps) {
								served[user].Add(1)
							}
						}
					})
				}
				defer loops.Wait()
				defer cancel()
				const slice = timeSlice + listStep
				// Beyond growthBytes, one list finishes, and the others stop after reaching largeBytes.
				limit := growthBytes + listSteps*listStepBytes + int64(test.users*test.slots)*2*largeBytes
				for range 100 {
					time.Sleep(1333 * time.Millisecond)
					begun := time.Now()
					const steps = 15 // longer than a time slice
					ok := compute(ctx, l.Request("bob", "ps", ""), steps)
					// With many users, bob may wait one slice for each: users who were blocked by
					// the memory limit have used less time than bob, so they go first.
					if waited := time.Since(begun) - steps*listStep; !ok || waited > time.Duration(test.users+1)*slice {
						t.Fatalf("the short list: served %t, after waiting for %v", ok, waited)
					}
					l.mu.Lock()
					kept := l.kept
					l.mu.Unlock()
					if kept > limit {
						t.Fatalf("the lists keep %d MiB, want at most %d", kept>>20, limit>>20)
					}
				}
				for user := range served {
					if served[user].Load() == 0 {
						t.Errorf("user%d received no list", user)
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
		next.Go(func() { // queues first, but must wait for the memory that paused holds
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
			r := running(t, l, "bob", "job")
			time.Sleep(time.Second)
			r.Release(0)
			time.Sleep(periodLength - time.Second)
		}
		running(t, l, "ann", "state")
		wantBusy(t, l, "ann", "state")
		ann := Count{"ann", 2, 1, 0} // she comes second despite her rejection, because she used less time
		for _, want := range [][]Count{{{"bob", 3, 0, 3 * time.Second}, ann}, {{"bob", 2, 0, 2 * time.Second}, ann}, nil} {
			if got := history.Recent(); !slices.Equal(got, want) {
				t.Errorf("%+v, want %+v", got, want)
			}
			time.Sleep(30 * time.Second)
		}
	})
}
