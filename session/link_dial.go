package session

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"rcd/internal/progress"
)

// lateDialTimeout limits the silence of a dial for which the link no longer waits. A controller allows
// no more for a handshake.
const lateDialTimeout = 5 * time.Second

// dials opens the connections of a Link. Until the first packet returns, a distant controller looks
// like a dead one, for which the link must not wait. So a dial that times out continues in the
// background, and if it succeeds, the next dial on that route gets half as much time again as it took.
type dials struct {
	life context.Context
	end  context.CancelFunc
	wait sync.WaitGroup

	mu   sync.Mutex
	took map[Route]time.Duration // guarded by mu; of the last dial, if it has succeeded
}

func newDials() *dials {
	life, end := context.WithCancel(context.Background())
	return &dials{life: life, end: end, took: map[Route]time.Duration{}}
}

// shut ends all dials and waits for them.
func (d *dials) shut() {
	d.end()
	d.wait.Wait()
}

// open returns the result of dial, or an error after idle without progress.
func (d *dials) open(ctx context.Context, to Route, idle time.Duration, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	d.mu.Lock()
	idle = max(idle, d.took[to]*3/2)
	d.mu.Unlock()
	waiting, stop := progress.WithTimeout(ctx, idle)
	defer stop()
	dialing, cancel := progress.WithTimeout(d.life, lateDialTimeout)
	type result struct {
		conn net.Conn
		err  error
	}
	done := make(chan result)
	d.wait.Go(func() {
		defer cancel()
		begun := time.Now()
		conn, err := dial(progress.Observe(dialing, func() { progress.Report(waiting) }))
		d.record(to, time.Since(begun), err)
		select {
		case done <- result{conn, err}:
		case <-waiting.Done():
			if err == nil {
				_ = conn.Close()
			}
		}
	})
	select {
	case r := <-done:
		return r.conn, r.err
	case <-waiting.Done():
		if ctx.Err() != nil {
			cancel()
			return nil, ctx.Err()
		}
		return nil, fmt.Errorf("no response from %s within %v", to, idle.Round(time.Millisecond))
	}
}

func (d *dials) record(to Route, took time.Duration, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		delete(d.took, to)
		return
	}
	d.took[to] = took
}
