package system

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"time"
)

const (
	// attemptInterval is the time between two writes after a fault. They overlap, because etcd keeps a write for
	// seconds that it has forwarded to a dead leader. In a long outage, the interval is a hundredth of the time
	// so far, so that the waiting writes do not add to the load.
	attemptInterval = 5 * time.Millisecond
	failoverLimit   = 2 * time.Minute
)

func followersOf(leader int) []int { return []int{(leader + 1) % Members, (leader + 2) % Members} }

// ConnectToFollowers opens the connections that KillAndWrite uses, with a write.
func ConnectToFollowers(ctx context.Context, s Store, leader int) error {
	for _, member := range followersOf(leader) {
		if err := s.Write(ctx, member); err != nil {
			return err
		}
	}
	return nil
}

// KillAndWrite returns the time from kill -9 of the leader to the next write that another member accepts.
func KillAndWrite(ctx context.Context, s Store, leader int) (time.Duration, error) {
	followers := followersOf(leader)
	var attempts sync.WaitGroup
	ctx, cancel := context.WithTimeout(ctx, failoverLimit)
	defer cancel()
	killed := time.Now()
	if err := syscall.Kill(s.PID(leader), syscall.SIGKILL); err != nil {
		return 0, fmt.Errorf("kill the leader: %w", err)
	}
	var first sync.Once
	var took time.Duration
	for i := 0; ctx.Err() == nil; i++ {
		time.Sleep(max(attemptInterval, time.Since(killed)/100)) // the signal takes effect before the first write
		attempts.Go(func() {
			if s.Write(ctx, followers[i%len(followers)]) == nil {
				first.Do(func() { took = time.Since(killed) })
				cancel()
			}
		})
	}
	attempts.Wait()
	if took == 0 {
		return 0, fmt.Errorf("no write was accepted: %w", ctx.Err())
	}
	return took, nil
}
