package stored

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/internal/files/bundle"
	"rcd/model"
)

// distantCluster responds after a delay, and counts the requests.
type distantCluster struct {
	*cluster
	delay             time.Duration
	requests, running atomic.Int64
	down              atomic.Bool
}

func (c *distantCluster) ResultsObject(ctx context.Context, id string, part model.LayerPart, sum string) ([]byte, error) {
	c.requests.Add(1)
	c.running.Add(1)
	defer c.running.Add(-1)
	select {
	case <-time.After(c.delay):
	case <-ctx.Done():
		// Linger, so that a test notices if the caller does not wait for canceled requests.
		time.Sleep(time.Millisecond)
		return nil, ctx.Err()
	}
	if c.down.Load() {
		return nil, errLost
	}
	return c.cluster.ResultsObject(ctx, id, part, sum)
}

// openDistant returns results with the files 00 to 65. Each contains its name, so two share an object.
func openDistant(t *testing.T, delay time.Duration) (*distantCluster, *Results) {
	var entries strings.Builder
	for i := range 66 {
		fmt.Fprintf(&entries, "%02d=%02[1]d ", i)
	}
	c := &distantCluster{cluster: newCluster(entries.String()), delay: delay}
	r, err := Open(t.Context(), c, "j-1")
	if err != nil {
		t.Fatal(err)
	}
	c.requests.Store(0)
	return c, r
}

// readFiles reads every step-th file from first to last.
func readFiles(t *testing.T, r *Results, first, last, step int) {
	t.Helper()
	for i := first; i <= last; i += step {
		name := fmt.Sprintf("%02d", i)
		if got, err := fs.ReadFile(r, name); err != nil || string(got) != name {
			t.Fatalf("%s contains %q, %v", name, got, err)
		}
	}
}

func everyFile(string) bool { return true }

func TestReadAheadContinuesAcrossTheWantedFiles(t *testing.T) {
	for name, c := range map[string]struct {
		delay           time.Duration
		wanted          func(string) bool
		last, step      int
		requests, trips int64
	}{
		"all":                 {time.Second, everyFile, 65, 1, 33, 5},
		"the first ten":       {time.Second, func(name string) bool { return name < "10" }, 9, 1, 5, 2},
		"every tenth":         {time.Second, func(name string) bool { return name[1] == '0' }, 65, 10, 7, 2},
		"a reader that skips": {time.Second, everyFile, 65, 10, 7, 7},
		"unwanted files":      {time.Second, func(name string) bool { return name > "09" }, 9, 1, 5, 5},
		"a slow link":         {time.Minute, everyFile, 65, 1, 33, 33},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, r := openDistant(t, c.delay)
				view, stop := r.ReadAhead(t.Context(), c.wanted)
				begun := time.Now()
				readFiles(t, view, 0, c.last, c.step)
				trips := int64(time.Since(begun) / c.delay)
				stop()
				if requests := cluster.requests.Load(); requests != c.requests || trips != c.trips {
					t.Errorf("%d requests in %d round trips, want %d in %d", requests, trips, c.requests, c.trips)
				}
			})
		})
	}
}

func TestAStoppedReadAheadLeavesNothingForTheNextReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, r := openDistant(t, time.Second)
		view, stop := r.ReadAhead(t.Context(), everyFile)
		readFiles(t, view, 0, 17, 1)
		synctest.Wait()
		if c.running.Load() == 0 {
			t.Fatal("no request is left to cancel")
		}
		stop()
		if n := c.running.Load(); n != 0 {
			t.Errorf("%d requests outlive stop", n)
		}
		readFiles(t, view.WithContext(t.Context()), 18, 21, 1)
		view, stop = r.ReadAhead(t.Context(), everyFile)
		defer stop()
		readFiles(t, view, 22, 65, 1)
	})
}

func TestAFailedReadAheadIsRequestedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, r := openDistant(t, time.Second)
		view, stop := r.ReadAhead(t.Context(), everyFile)
		defer stop()
		readFiles(t, view, 0, 17, 1)
		c.down.Store(true)
		time.Sleep(time.Minute)
		c.down.Store(false)
		readFiles(t, view, 18, 33, 1)

		c.down.Store(true)
		if _, err := fs.ReadFile(view, "60"); !errors.Is(err, errLost) {
			t.Errorf("got %v during an outage, want %v", err, errLost)
		}
		c.down.Store(false)
		readFiles(t, view, 60, 65, 1)
	})
}

// congestedCluster makes the request for one object fail after a delay if other requests are
// running. That simulates a link so saturated that the request cannot connect.
type congestedCluster struct {
	*distantCluster
	victim string // the hash of the object whose request fails
	asked  atomic.Int64
}

func (c *congestedCluster) ResultsObject(ctx context.Context, id string, part model.LayerPart, sum string) ([]byte, error) {
	if sum == c.victim {
		c.asked.Add(1)
		time.Sleep(time.Millisecond) // lets the other requests start
		if c.running.Load() > 0 {
			time.Sleep(c.delay * 3 / 2)
			return nil, errLost
		}
	}
	return c.distantCluster.ResultsObject(ctx, id, part, sum)
}

func TestARequestThatFailsBesideOthersIsRepeatedAlone(t *testing.T) {
	for _, content := range []string{"0203", "0809", "6465"} {
		t.Run(content, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				distant, _ := openDistant(t, time.Second)
				c := &congestedCluster{distantCluster: distant, victim: bundle.SumOf([]byte(content)).String()}
				r, err := Open(t.Context(), c, "j-1")
				if err != nil {
					t.Fatal(err)
				}
				c.requests.Store(0)
				view, stop := r.ReadAhead(t.Context(), everyFile)
				defer stop()
				readFiles(t, view, 0, 65, 1)
				if asked, requests := c.asked.Load(), c.requests.Load(); asked != 2 || requests != 33 {
					t.Errorf("%d attempts for the object and %d downloads, want 2 and 33", asked, requests)
				}
			})
		})
	}
}
