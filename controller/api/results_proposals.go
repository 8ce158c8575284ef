package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"rcd/internal/net/progress"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// A request for a page of jobs proposes one command for each job. It proposes them concurrently, so
// that they share a few Raft log entries.

// maxProposingPages limits the pages of one kind that propose at once. Receipts, deletions and kills
// together then fill less than 75% of the leader's queue of 8,192 commands.
const maxProposingPages = 3

// proposalSlots has one slot for each page that is proposing.
type proposalSlots chan struct{}

// proposeEach calls propose concurrently for 0 to n-1, and returns each call's error. If no slot
// becomes free before ctx ends, it calls nothing and returns raftnode.ErrOverloaded.
func (slots proposalSlots) proposeEach(ctx context.Context, n int, propose func(i int) error) ([]error, error) {
	if n > 1 {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			return nil, raftnode.ErrOverloaded
		}
		progress.Report(ctx)
	}
	errs := make([]error, n)
	var proposals sync.WaitGroup
	var panicked atomic.Pointer[string]
	for i := range n {
		proposals.Go(func() {
			defer func() {
				if p := recover(); p != nil {
					panicked.Store(new(fmt.Sprintf("%v\n%s", p, debug.Stack())))
				}
			}()
			errs[i] = propose(i)
		})
	}
	proposals.Wait()
	if p := panicked.Load(); p != nil {
		panic(*p) // in the handler's goroutine, it fails only this request
	}
	return errs, nil
}

// jobOfPage is exactJob without the advice for an unknown ID, which searches the whole history.
func (v *view) jobOfPage(id string) (*model.Job, error) {
	number, _ := model.ParseJobID(id)
	if job := v.Job(number); job != nil {
		return job, nil
	}
	if gone := v.GoneMessage(id); !gone.IsZero() {
		return nil, refuseWith(wire.CodeNotFound, gone)
	}
	return nil, refuse(wire.CodeNotFound, "no such job %.40q", id).with(steps.ListJobs)
}

// refusalOfJob returns err if it concerns only one job of a page, and a retry would not help.
// Otherwise it returns nil.
func refusalOfJob(err error) *wire.Error {
	refused, ok := errors.AsType[*refusal](err)
	if !ok || refused.status >= http.StatusInternalServerError {
		return nil
	}
	return new(refused.body())
}
