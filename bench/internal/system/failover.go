package system

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"rcd/internal/testing/sandbox"
)

const (
	// attemptInterval is the minimum time between write attempts after a fault. Attempts overlap,
	// because etcd blocks for seconds on a write that it has forwarded to a dead leader. During a
	// long outage, the interval grows to 1% of the elapsed time, so that pending writes do not add
	// to the load.
	attemptInterval = 5 * time.Millisecond
	failoverLimit   = 2 * time.Minute
)

func followersOf(leader int) []int { return []int{(leader + 1) % Members, (leader + 2) % Members} }

// ConnectToFollowers sends a write to each follower, so that the connections are already open when
// KillAndWrite needs them.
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
	return SignalAndWrite(ctx, s, leader, syscall.SIGKILL, attemptInterval)
}

// SignalAndWrite returns the time from a signal to the leader to the next write that another member
// accepts. It leaves at least the given interval between two writes.
func SignalAndWrite(ctx context.Context, s Store, leader int, signal syscall.Signal, interval time.Duration) (time.Duration, error) {
	begun := time.Now()
	if err := syscall.Kill(s.PID(leader), signal); err != nil {
		return 0, fmt.Errorf("signal the leader: %w", err)
	}
	return nextWrite(ctx, s, followersOf(leader), begun, interval)
}

// RestartAndWrite kills all members, and returns the time from their restart to the next accepted
// write. It leaves at least the given interval between two writes.
func RestartAndWrite(ctx context.Context, s Store, interval time.Duration) (time.Duration, error) {
	if err := KillAll(ctx, s); err != nil {
		return 0, err
	}
	begun := time.Now()
	var members []int
	for member := range Members {
		if err := s.Restart(member); err != nil {
			return 0, err
		}
		members = append(members, member)
	}
	return nextWrite(ctx, s, members, begun, interval)
}

// nextWrite writes to the members in turn, and returns the time from begun until one accepts.
func nextWrite(ctx context.Context, s Store, members []int, begun time.Time, interval time.Duration) (time.Duration, error) {
	var attempts sync.WaitGroup
	ctx, cancel := context.WithTimeout(ctx, failoverLimit)
	defer cancel()
	var first sync.Once
	var took time.Duration
	for i := 0; ctx.Err() == nil; i++ {
		// Sleep first, so that a signal to the leader takes effect before the first write.
		time.Sleep(max(attemptInterval, interval, time.Since(begun)/100))
		attempts.Go(func() {
			if s.Write(ctx, members[i%len(members)]) == nil {
				first.Do(func() { took = time.Since(begun) })
				cancel()
			}
		})
	}
	attempts.Wait()
	if took == 0 {
		return 0, fmt.Errorf("no write was accepted in %v: %w", time.Since(begun).Round(time.Second), ctx.Err())
	}
	return took, nil
}

// Kill ends members with SIGKILL, and waits until they have released their ports and directories.
// A member may already have exited.
func Kill(ctx context.Context, s Store, members ...int) error {
	for _, member := range members {
		if err := syscall.Kill(s.PID(member), syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("kill member %d: %w", member, err)
		}
	}
	return sandbox.Until(ctx, "the killed members to exit", func(context.Context) error {
		for _, member := range members {
			if syscall.Kill(s.PID(member), 0) == nil {
				return fmt.Errorf("member %d still exists", member)
			}
		}
		return nil
	})
}

// KillAll is like Kill, for all members.
func KillAll(ctx context.Context, s Store) error { return Kill(ctx, s, append(followersOf(0), 0)...) }
