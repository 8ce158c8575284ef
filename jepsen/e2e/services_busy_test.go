package e2e

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"
)

// scrape requests the metrics of the service as Prometheus does, until the test ends.
func (s *modelServer) scrape(n *Node) {
	ctx, stop := context.WithCancel(s.t.Context())
	var scraper sync.WaitGroup
	scraper.Go(func() {
		for tick := time.Tick(200 * time.Millisecond); ctx.Err() == nil; <-tick {
			_, _ = s.call(n, "/metrics") // fails while the service is not ready
		}
	})
	s.t.Cleanup(func() {
		stop()
		scraper.Wait()
	})
}

// TestAServiceStaysUpOnABusyCluster takes over five minutes, because the host waits that long for a dead engine.
func TestAServiceStaysUpOnABusyCluster(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	s, n := newModelServer(c), c.Nodes[0]
	c.MustRC("settings", "holdoff_ms", "10s")
	train := func(flags ...string) string {
		args := append([]string{"run", "--detach", "--max-runtime", "48h"}, flags...)
		return c.submit(append(args, "--", "sleep", "3000")...)
	}
	s.set()
	c.state(train(), "running")
	c.AddHost("far", 2)
	c.state(train(), "running")
	onFar := train()
	c.state(onFar, "running")
	waiting := train()
	s.scrape(n)

	current := s.who(n)
	replaced := func(event string) {
		t.Helper()
		next := s.who(n)
		if state := c.job(waiting).State; next.job == current.job || state != "queued" {
			t.Fatalf("after %s, %+v responds in place of %+v, and the waiting job is %s", event, next, current, state)
		}
		current = next
	}
	s.kill(current)
	replaced("a crash")
	s.set("--env", "VERSION=2")
	replaced("a new set")

	s.create("dead-" + current.job)
	usual := c.Timeout
	c.Timeout += 6 * time.Minute
	s.gone(fmt.Sprint(current.pid))
	c.Timeout = usual
	replaced("the death of its engine")

	// It serves on the drained host until a device is free elsewhere.
	c.MustRC("drain", "box", "--detach")
	if p := s.who(n); p != current {
		t.Fatalf("during the drain, %+v responds, want %+v", p, current)
	}
	c.MustRC("kill", onFar)
	s.gone(fmt.Sprint(current.pid))
	replaced("a drain")

	// Scrapes neither keep it awake nor wake it. After a request, it is the first of its owner's jobs.
	first := waiting
	waiting = train()
	c.MustRC("service", "change", "model", "--yield-after", "1s")
	c.state(first, "running")
	if status, body, err := c.Get(n, "/s/model/metrics"); status != http.StatusServiceUnavailable {
		t.Errorf("a scrape of the sleeping service got %d %s, error %v", status, body, err)
	}
	s.awaitState("sleeping")
	c.MustRC("service", "change", "model", "--yield-after", "1h")
	woken := make(chan error, 1)
	go func() {
		_, err := s.call(n, "/")
		woken <- err
	}()
	s.awaitState("starting")
	c.MustRC("kill", first)
	if err := <-woken; err != nil {
		t.Fatalf("the request that has woken it: %v", err)
	}
	replaced("its sleep")
}
