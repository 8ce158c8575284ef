package overload

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestNestedTimeoutsStartAgainAfterTheLongestPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		outer, cancel := WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		inner, cancel := WithTimeout(outer, 3*time.Second)
		defer cancel()
		Extend(inner, time.Minute)
		Extend(inner, time.Second)
		<-inner.Done()
		if took, want := time.Since(begun), time.Minute+2*time.Second; took != want || !errors.Is(context.Cause(inner), context.DeadlineExceeded) {
			t.Errorf("%v after %v, want a timeout after %v", context.Cause(inner), took, want)
		}
	})
}
