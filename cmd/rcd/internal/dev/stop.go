package dev

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"rcd/agent"
	"rcd/agent/proc"
)

const (
	drainLimit = 40 * time.Second
	stopGrace  = 10 * time.Second // from SIGTERM to SIGKILL
	killLimit  = 5 * time.Second  // after SIGKILL

	// settle is the pause between two searches for processes. A process that is just starting has
	// no command line and no pid file for a few milliseconds.
	settle = 300 * time.Millisecond

	// maxLooks is the maximum number of searches, in case another program restarts the processes.
	maxLooks = 20
)

var errStarted = errors.New("another program keeps restarting processes of the cluster")

// stopAll stops the agents first, so that no queued job starts on a free device, then all jobs and
// shims, then the controllers. It repeats this until two searches in a row find nothing, because a
// test may have restarted a process.
func stopAll(processes []*Process) error {
	ctx, cancel := context.WithTimeout(context.Background(), drainLimit)
	defer cancel()
	quiet := 0 // number of searches in a row that have found nothing
	for look := range maxLooks {
		var errs []error
		var hosts []string // data directories in which jobs may run
		quiet++
		for _, process := range slices.Backward(processes) {
			if process.Role != "agent" { // all agents have ended
				errs = append(errs, drain(ctx, hosts))
				hosts = nil
			}
			running := process.running()
			if len(running) > 0 {
				quiet = 0
			}
			for _, id := range running {
				errs = append(errs, end(id))
			}
			if process.Role == "agent" && (look == 0 || len(running) > 0) {
				hosts = append(hosts, process.DataDir)
			}
		}
		if err := errors.Join(errs...); err != nil || quiet == 2 {
			return err
		}
		time.Sleep(settle)
	}
	return errStarted
}

// drain ends the jobs in the data directories of agents, all at once, so that their grace times do not
// add up.
func drain(ctx context.Context, dirs []string) error {
	errs := make([]error, len(dirs))
	var all sync.WaitGroup
	for i, dir := range dirs {
		all.Go(func() { errs[i] = agent.Drain(ctx, dir, slog.New(slog.DiscardHandler)) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// running returns the processes that have the pid file of p or exactly its command line, whether
// started here or by a test. The pid file is written some milliseconds after the start, and a test
// may use a different command line.
func (p *Process) running() []proc.ID {
	var ids []proc.ID
	if id, ok := proc.ReadPIDFile(filepath.Join(p.DataDir, proc.PIDFile)); ok {
		ids = append(ids, id)
	}
	list, err := proc.List()
	if err != nil {
		return ids // only the pid files are available
	}
	var want []byte
	for _, arg := range p.Argv {
		want = append(append(want, arg...), 0)
	}
	for _, other := range list {
		if line, err := proc.CommandLine(other.PID); err == nil && bytes.Equal(line, want) && !slices.Contains(ids, other.ID) {
			ids = append(ids, other.ID)
		}
	}
	return ids
}

// end sends SIGTERM, and SIGKILL after stopGrace. It continues a suspended process, which would not
// receive the signal otherwise.
func end(id proc.ID) error {
	for _, step := range []struct {
		signal syscall.Signal
		limit  time.Duration
	}{{syscall.SIGTERM, stopGrace}, {syscall.SIGKILL, killLimit}} {
		// The signals fail if the process has already ended.
		_ = proc.Signal(id, step.signal)
		_ = proc.Signal(id, syscall.SIGCONT)
		for begun := time.Now(); time.Since(begun) < step.limit; time.Sleep(20 * time.Millisecond) {
			if !proc.Alive(id) {
				return nil
			}
		}
	}
	return fmt.Errorf("failed to end process %d", id.PID)
}
