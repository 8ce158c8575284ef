package facts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/model"
	"rcd/wire"
)

// bench is a store in virtual time that records what it publishes.
type bench struct {
	*Store
	mu        sync.Mutex
	now       Labels
	err       error
	published []string // "second: label of gpu0"
}

func (b *bench) set(l Labels, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.now, b.err = l, err
}

func (b *bench) source(context.Context) (Labels, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.now, b.err
}

func host(kv ...string) Labels {
	set := map[string]string{}
	for i := 0; i < len(kv); i += 2 {
		set[kv[i]] = kv[i+1]
	}
	return Labels{"": set}
}

// runStore runs a store with one source that is called every second, and others.
func runStore(t *testing.T, f func(b *bench), others ...Source) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		b := &bench{now: host("mem_free", "100G", "kernel", "6.1")}
		sources := append([]Source{{Name: "one", Every: time.Second, Timeout: time.Second, Detect: b.source}}, others...)
		published := make(chan struct{}, 100)
		b.Store = New([]string{"gpu0", "gpu1"}, sources, nil, slog.New(slog.DiscardHandler), func() {
			published <- struct{}{}
		})
		ctx, cancel := context.WithCancel(context.Background())
		var wait sync.WaitGroup
		wait.Go(func() { b.Run(ctx) })
		wait.Go(func() {
			for {
				select {
				case <-published:
					var parts []string
					for _, l := range b.Detected("gpu0") {
						parts = append(parts, l.Key+"="+l.Value)
					}
					b.mu.Lock()
					b.published = append(b.published, fmt.Sprintf("%d: %s", int(time.Since(start).Seconds()), strings.Join(parts, " ")))
					b.mu.Unlock()
				case <-ctx.Done():
					return
				}
			}
		})
		time.Sleep(100 * time.Millisecond)
		f(b)
		cancel()
		wait.Wait()
		time.Sleep(10 * time.Minute) // calls that were left behind end
	})
}

func (b *bench) want(t *testing.T, want ...string) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.Equal(b.published, want) {
		t.Errorf("published %q, want %q", b.published, want)
	}
}

func TestChangesArePublishedAtOnce(t *testing.T) {
	runStore(t, func(b *bench) {
		b.set(host("mem_free", "50G", "kernel", "6.1"), nil)
		time.Sleep(2 * time.Second)
		b.set(host("mem_free", "40G", "kernel", "6.2"), nil)
		time.Sleep(time.Second)
		b.set(host("kernel", "6.2"), nil) // removed
		time.Sleep(time.Minute)
		b.want(t, "0: kernel=6.1 mem_free=100G", "1: kernel=6.1 mem_free=50G", "3: kernel=6.2 mem_free=40G", "4: kernel=6.2")
	})
}

func TestSmallChangesAreNotPublished(t *testing.T) {
	runStore(t, func(b *bench) {
		for range 200 {
			b.set(host("mem_free", "100.2G", "kernel", "6.1"), nil)
			time.Sleep(time.Second)
			b.set(host("mem_free", "101.2G", "kernel", "6.1"), nil)
			time.Sleep(time.Second)
		}
		b.want(t, "0: kernel=6.1 mem_free=100G")
	})
}

func TestFailingSourceKeepsItsLabels(t *testing.T) {
	runStore(t, func(b *bench) {
		b.set(nil, errors.New("no driver"))
		time.Sleep(time.Minute)
		b.want(t, "0: kernel=6.1 mem_free=100G")
		b.set(Labels{}, nil) // it succeeds without labels
		time.Sleep(2 * time.Second)
		if got := b.Detected("gpu0"); got == nil || len(got) != 0 {
			t.Errorf("detected %v", got)
		}
	})
}

func TestHangingSourceDelaysNoOther(t *testing.T) {
	var calls atomic.Int32
	runStore(t, func(b *bench) {
		time.Sleep(4 * time.Second) // its timeout has passed, the others have results
		b.set(host("kernel", "6.2"), nil)
		time.Sleep(time.Minute)
		b.want(t, "3: kernel=6.1 mem_free=100G", "5: kernel=6.2")
		if n := calls.Load(); n != 1 {
			t.Errorf("%d concurrent calls", n)
		}
	}, Source{Name: "hung", Every: time.Second, Timeout: 3 * time.Second, Detect: func(context.Context) (Labels, error) {
		calls.Add(1)
		time.Sleep(5 * time.Minute)
		return host("kernel", "stale"), nil
	}})
}

func TestPriorityOfSources(t *testing.T) {
	runStore(t, func(b *bench) {
		want := wire.Facts{Labels: []model.DeviceLabels{
			{Name: "gpu0", Labels: []model.KV{{Key: "kernel", Value: "mine"}, {Key: "mem_free", Value: "100G"}}},
			{Name: "gpu1", Labels: []model.KV{{Key: "kernel", Value: "later"}, {Key: "mem_free", Value: "100G"}}},
		}}
		if got := b.Facts(); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("facts %v, want %v", got, want)
		}
	}, Source{Name: "two", Every: time.Second, Timeout: time.Second, Detect: func(context.Context) (Labels, error) {
		return Labels{"": {"kernel": "later"}, "gpu0": {"kernel": "mine"}, "gpu9": {"kernel": "unused"}}, nil
	}})
}

func TestSlowSourceDelaysOthersForTenSeconds(t *testing.T) {
	runStore(t, func(b *bench) {
		time.Sleep(sourceTimeout)
		b.want(t, "10: early=old kernel=6.1 mem_free=100G")
		time.Sleep(time.Minute)
		b.want(t, "10: early=old kernel=6.1 mem_free=100G", "50: early=late kernel=6.1 mem_free=100G")
	}, Source{Name: "late", Every: time.Hour, Timeout: time.Hour, Last: host("early", "old"), Detect: func(context.Context) (Labels, error) {
		time.Sleep(50 * time.Second)
		return host("early", "late"), nil
	}})
}

func TestLabelsBeyondLimitAreOmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		many := Labels{"": {"cpus": "later"}, "gpu0": {}}
		for n := range maxLabels {
			many["gpu0"][fmt.Sprintf("k%03d", n)] = "x"
		}
		k := New([]string{"gpu0", "gpu1"}, []Source{{}, {}}, nil, slog.New(slog.DiscardHandler), func() {})
		k.update(k.sources[0], host("cpus", "4", "kernel", "6.1"), nil)
		k.update(k.sources[1], many, nil)
		got := k.Detected("gpu0")
		if len(got) != maxLabels || label(got, "cpus") != "later" || label(got, "kernel") != "6.1" || label(got, "k253") != "x" || label(got, "k254") != "" {
			t.Errorf("%d labels: %v", len(got), got)
		}
		if got := k.Detected("gpu1"); len(got) != 2 {
			t.Errorf("the other device has %v", got)
		}
	})
}

// label returns a label, "" if it is not in the list.
func label(labels []model.KV, key string) string {
	i := slices.IndexFunc(labels, func(l model.KV) bool { return l.Key == key })
	if i < 0 {
		return ""
	}
	return labels[i].Value
}

// The limit of a part follows the driver. With a larger label, a job within its request would be killed.
func TestAProbeCannotChangeTheSizeOfAPart(t *testing.T) {
	driver := Source{Last: Labels{"gpu0": {"vram": "46068M"}}}
	script := Source{Last: Labels{"gpu0": {"vram": "48G", "room": "7"}}}
	s := New([]string{"gpu0"}, []Source{driver, script}, nil, nil, nil)
	s.Divide("gpu0", model.PartNames("gpu0", 2))
	if got := s.merged()["gpu0-1of2"]; got["vram"] != "21G" || got["room"] != "7" {
		t.Errorf("a part has the labels %v, want vram 21G and room 7", got)
	}
}
