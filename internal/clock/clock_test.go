package clock

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSkewChangesOnlyTheWallClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Skewed(-time.Hour)
		if got := Real().Now().Sub(c.Now()); got != time.Hour {
			t.Fatalf("skew %v", got)
		}
	})
}

func TestTicksEndAtMultiplesOfTheirInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		midnight := time.Now()
		_ = Sleep(t.Context(), 300*time.Millisecond)
		for _, want := range []time.Duration{time.Second, 2 * time.Second} {
			if err := Tick(t.Context(), time.Second); err != nil || time.Since(midnight) != want {
				t.Errorf("tick after %v, want %v (%v)", time.Since(midnight), want, err)
			}
		}
	})
}
