package api

import (
	"context"
	"errors"
	"fmt"

	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// gpuHistory fetches a job's GPU utilization history from its host. It runs on the leader, because
// only the leader is connected to the host.
func (s *server) gpuHistory(ctx context.Context, c *call) (any, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	job, err := v.exactJob(c.target)
	if err != nil {
		return nil, err
	}
	c.index = v.Index()
	var history wire.GPUHistory
	switch {
	case job.StartedAtMS == 0 || len(job.Devices) == 0 || job.NoGPU || job.Kind == model.KindCopy:
		history.Missing = wire.HistoryNotMeasured
	case v.Agent(job.Host) == nil: // the host was removed from the cluster
		history.Missing = wire.HistoryNotKept
	default:
		if history, err = s.historyOnHost(ctx, job); errors.Is(err, raftnode.ErrNotLeader) {
			return nil, err
		} else if err != nil {
			history = wire.GPUHistory{Missing: wire.HistoryHostAway}
		}
	}
	if history.Missing != "" {
		history.GPUs, history.Message = []wire.GPUSeries{}, whyNoHistory(history.Missing, job)
	}
	return history, nil
}

func (s *server) historyOnHost(ctx context.Context, job *model.Job) (wire.GPUHistory, error) {
	frame, err := s.frameOfHost(ctx, job, wire.StreamOpen{Job: job.ID(), GPUHistory: job.Lease})
	if err != nil {
		return wire.GPUHistory{}, err
	}
	return frame.GPUHistory()
}

// frameOfHost sends the request open to the agent on a job's host, and returns the first frame of
// the agent's response.
func (s *server) frameOfHost(ctx context.Context, job *model.Job, open wire.StreamOpen) (wire.Frame, error) {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	conn, err := s.backend.Attach(ctx, job, 0, open)
	if err != nil {
		return wire.Frame{}, err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	return wire.ReadFrame(conn, nil)
}

func whyNoHistory(missing string, job *model.Job) string {
	switch missing {
	case wire.HistoryNotKept:
		return fmt.Sprintf("host %s no longer has the GPU history of %s", job.Host, job.ID())
	case wire.HistoryHostAway:
		return fmt.Sprintf("host %s does not respond; the GPU history of %s is available when it returns", job.Host, job.ID())
	}
	return fmt.Sprintf("no GPU usage was recorded for %s", job.ID())
}
