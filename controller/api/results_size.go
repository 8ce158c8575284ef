package api

import (
	"context"
	"errors"
	"sync"

	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// resultsSize asks a job's hosts for the size of its results. It runs on the leader, because only
// the leader is connected to the hosts. Hosts do not report the size with the job's outcome, since
// scanning the directory would delay the next job.
func (s *server) resultsSize(ctx context.Context, c *call) (any, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	job, err := v.exactJob(c.target)
	if err != nil {
		return nil, err
	}
	c.index = v.Index()
	ranks := v.Ranks(job)
	sizes := make([]wire.HostResults, len(ranks))
	errs := make([]error, len(ranks))
	var requests sync.WaitGroup
	for i, rank := range ranks {
		requests.Go(func() { sizes[i], errs[i] = s.sizeOnHost(ctx, v, rank) })
	}
	requests.Wait()
	for _, err := range errs {
		// Any other error means that the host is unreachable, so its size is unknown.
		if errors.Is(err, raftnode.ErrNotLeader) {
			return nil, err
		}
	}
	return sumOfSizes(sizes), nil
}

func (s *server) sizeOnHost(ctx context.Context, v *view, job *model.Job) (wire.HostResults, error) {
	run := job.WorkState().Run
	if run.IsZero() {
		return wire.HostResults{}, nil
	}
	there := *job
	there.Host = run.Host
	frame, err := s.frameOfHost(ctx, &there, wire.StreamOpen{Job: job.ID(), ResultsOf: job.DirectoryNumber(run.Host)})
	if err != nil {
		return wire.HostResults{}, err
	}
	size, err := frame.HostResults()
	if err == nil && size.State == wire.ResultsCounted && job.State.Terminal() && run.EndedAtMS != 0 && size.KeptMS != 0 {
		size.Until = new(wireTime(v.TimeAfter(run.EndedAtMS, size.KeptMS)))
	}
	return size, err
}

// sumOfSizes totals the result sizes that the hosts of a job have reported. An empty State means
// that one host's size is unknown, which makes the total a lower bound.
func sumOfSizes(sizes []wire.HostResults) wire.HostResults {
	sum := wire.HostResults{Unchanged: len(sizes) > 0, Fetched: len(sizes) > 0}
	counted, deleted := 0, 0
	for _, size := range sizes {
		switch size.State {
		case wire.ResultsCounted:
			counted++
		case wire.ResultsDeleted:
			deleted++
		}
		sum.Unchanged = sum.Unchanged && size.Unchanged
		sum.Fetched = sum.Fetched && size.Fetched
		sum.Files += size.Files
		sum.Bytes += size.Bytes
		sum.AtLeast = sum.AtLeast || size.AtLeast
		if size.Until != nil && (sum.Until == nil || size.Until.Before(*sum.Until)) {
			sum.Until = size.Until
		}
	}
	switch {
	case counted > 0:
		sum.State = wire.ResultsCounted
		sum.AtLeast = sum.AtLeast || counted+deleted < len(sizes)
	case deleted == len(sizes):
		sum.State = wire.ResultsDeleted
	default:
		sum.State = wire.ResultsUnknown
	}
	return sum
}
