package progress

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressExtendsTimeoutsButNoDeadline(t *testing.T) {
	for moving, want := range map[time.Duration]time.Duration{0: 2 * time.Second, 9 * time.Second: 11 * time.Second, time.Hour: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			begun := time.Now()
			user, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			outer, cancel := WithTimeout(user, 2*time.Second)
			defer cancel()
			inner, cancel := WithTimeout(outer, 3*time.Second)
			defer cancel()
			for time.Since(begun) < moving && inner.Err() == nil {
				time.Sleep(time.Second)
				synctest.Wait()
				Report(inner)
			}
			<-inner.Done()
			if took := time.Since(begun); took != want || !errors.Is(inner.Err(), context.DeadlineExceeded) {
				t.Errorf("progress for %v: %v after %v, want a timeout after %v", moving, inner.Err(), took, want)
			}
		})
	}
}

type signalCounter struct {
	http.ResponseWriter
	signals int
}

func (c *signalCounter) WriteHeader(int) { c.signals++ }

func TestOnlyAClientThatAsksGetsSignals(t *testing.T) {
	for connection, want := range map[string]int{option: 4, "": 0, "keep-alive": 0} {
		synctest.Test(t, func(t *testing.T) {
			w, r := new(signalCounter), httptest.NewRequest(http.MethodPut, "/", nil)
			r.Header.Set("Connection", connection)
			ctx, stop := Signal(w, r)
			for range 2 { // the second time after stop
				for range 100 {
					time.Sleep(10 * time.Millisecond)
					Report(ctx)
				}
				stop()
			}
			if w.signals != want {
				t.Errorf("Connection %q: %d signals, want %d", connection, w.signals, want)
			}
		})
	}
}

func TestBusyWorkOutlastsATimeoutUpToItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		ctx, cancel := WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		defer Busy(ctx, 20500*time.Millisecond)()
		<-ctx.Done()
		if took := time.Since(begun); took != 25*time.Second {
			t.Errorf("the context ended after %v, want 5 s after the last report at 20 s", took)
		}
	})
}
