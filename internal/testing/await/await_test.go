package await

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// failures records what would end a test.
type failures []string

func (f *failures) Fatalf(format string, args ...any) { *f = append(*f, fmt.Sprintf(format, args...)) }

func TestAWaitEndsWithItsConditionOrItsTimeout(t *testing.T) {
	const never = time.Hour
	for name, tc := range map[string]struct {
		poll    Poll
		holdsAt time.Duration
		checks  []int64 // in milliseconds
	}{
		"at once":          {Poll{}, 0, []int64{0}},
		"default interval": {Poll{}, 5 * time.Millisecond, []int64{0, 2, 4, 6}},
		"at the timeout":   {Poll{Timeout: 2 * time.Second, Interval: time.Second}, 2 * time.Second, []int64{0, 1000, 2000}},
		"never":            {Poll{Timeout: 2 * time.Second, Interval: time.Second}, never, []int64{0, 1000, 2000}},
		"default timeout":  {Poll{Interval: 30 * time.Second}, never, []int64{0, 30_000, 60_000}},
		"growing pauses": {
			Poll{Timeout: 5 * time.Second, Interval: time.Second, MaxInterval: 1250 * time.Millisecond},
			never, []int64{0, 1000, 2100, 3310, 4560, 5810},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begun := time.Now()
				var checks []int64
				held := tc.poll.Until(func() bool {
					checks = append(checks, time.Since(begun).Milliseconds())
					return time.Since(begun) >= tc.holdsAt
				})
				if held != (tc.holdsAt != never) || !slices.Equal(checks, tc.checks) {
					t.Errorf("Until = %v after checks at %v ms, want checks at %v ms", held, checks, tc.checks)
				}
			})
		})
	}
}

func TestOnlyATimeoutFailsTheTestAndNamesTheLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got failures
		True(&got, "a host", func() bool { return true })
		NoError(&got, "a device", func() error { return nil })
		True(&got, "a leader", func() bool { return false })
		begun := time.Now()
		NoError(&got, "a job", func() error { return fmt.Errorf("queued for %v", time.Since(begun)) })
		want := failures{"waited 1m0s for: a leader", "waited 1m0s for: a job: queued for 1m0s"}
		if !slices.Equal(got, want) {
			t.Errorf("failures %q, want %q", got, want)
		}
	})
}
