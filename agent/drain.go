package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"rcd/model"
)

const (
	// maxDrains is the number of jobs that are killed at the same time.
	maxDrains = 64
	// shimExit is how long a shim may take to exit after its job has ended. A busy
	// host may need many seconds for that.
	shimExit = time.Minute
)

// ErrSurvivors means that processes of a drained job could not be killed.
var ErrSurvivors = errors.New("processes are still running")

// Drain kills all jobs in a data directory, and returns when their processes and shims have ended.
// It works with and without a running agent. Outcomes stay on disk until an agent reports them. The
// error joins the errors of all jobs: ErrSurvivors with PIDs, unreadable records, the error of ctx.
// A missing directory has no jobs.
func Drain(ctx context.Context, dataDir string, logger *slog.Logger) error {
	removeTempDirs := drainTempDirs(ctx, dataDir, logger)
	err := killJobs(ctx, dataDir, model.Kill{Reason: model.HostDrained, Cause: model.KillByAgent}, logger)
	if err == nil {
		removeTempDirs()
	}
	return err
}

// killJobs is Drain with the reason for the jobs.
func killJobs(ctx context.Context, dataDir string, kill model.Kill, logger *slog.Logger) error {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	dataDir, err := filepath.Abs(dataDir)
	if err != nil {
		return fmt.Errorf("find data directory: %w", err)
	}
	dirs, err := recordDirs(dataDir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list jobs: %w", err)
	}
	var wait sync.WaitGroup
	var mu sync.Mutex // guards errs
	var errs []error
	slots := make(chan struct{}, maxDrains)
	for _, dir := range dirs {
		if _, ok := parseKey(filepath.Base(dir)); !ok {
			continue
		}
		slots <- struct{}{}
		wait.Go(func() {
			defer func() { <-slots }()
			if err := drainJob(ctx, dir, kill, logger); err != nil {
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, fmt.Errorf("drain job %s: %w", filepath.Base(dir), err))
			}
		})
	}
	wait.Wait()
	return errors.Join(append(errs, awaitShims(ctx, dataDir))...)
}

func drainJob(ctx context.Context, dir string, kill model.Kill, logger *slog.Logger) error {
	if _, err := os.Stat(filepath.Join(dir, ackedFile)); err == nil {
		return nil
	}
	h, err := adoptShim(dir, logger)
	if errors.Is(err, errNotBegun) {
		return nil
	}
	if err != nil {
		return err
	}
	defer h.Close()
	h.Kill(kill)
	select {
	case <-h.Done():
	case <-ctx.Done():
		return fmt.Errorf("%w: shim %d with its job: %w", ErrSurvivors, h.Tree().Above.PID, ctx.Err())
	}
	_ = os.RemoveAll(leaseDirOf(h.Mark())) // there may be no agent again
	if result, err := h.Result(); err != nil {
		return err
	} else if len(result.Faults) > 0 && result.Faults[0].Device == "" { // otherwise a process of another job
		return fmt.Errorf("%w: %s", ErrSurvivors, model.Details(result.Faults))
	}
	return nil
}

// awaitShims waits until no shim is running. A shim exits shortly after its job.
func awaitShims(ctx context.Context, dataDir string) error {
	for deadline := time.Now().Add(shimExit); ; {
		left, err := shims(dataDir)
		if err != nil || len(left) == 0 {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%w: shims of %v", ErrSurvivors, slices.Sorted(maps.Keys(left)))
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
