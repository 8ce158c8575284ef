package session

import (
	"slices"

	"rcd/model"
	"rcd/wire"
)

// A job's files can take hours to arrive, but a multi-node program waits only minutes for its
// peers. The leader therefore first tells all of the job's hosts to fetch the files, and starts the
// job on the first host (rank 0) once they all have them. Every heartbeat says whether the host has
// the files, so a new leader needs no stored record of that.

// fetchesFiles reports whether a job's host may still have to fetch files into the job's directory.
// It is false for jobs with Files set, whose files are copied to the host before the host is told
// to start the job.
func fetchesFiles(j *model.Job) bool {
	return j.State == model.JobAssigned && j.HasDirectory() && !j.Files
}

// otherRanks returns the parts of a multi-node job that belong to its other hosts, in rank order.
func otherRanks(view JobTable, j *model.Job) (others []*model.Job) {
	if j.Hosts <= 1 {
		return nil
	}
	for rank := range uint64(j.Hosts) {
		if other := view.Job(j.FirstRank() + rank); other != nil && other.Number != j.Number {
			others = append(others, other)
		}
	}
	return others
}

// together delays multi-node jobs until all of their hosts have the job's files. desired lists the
// jobs that should be on one host, and is not modified. In the returned list, the jobs that must
// not start yet have PrepareOnly set, which tells the host only to fetch their files.
func (h *Hub) together(desired []Desired) []Desired {
	fetches := func(d Desired) bool { return len(d.FetchesWith) > 0 }
	if !slices.ContainsFunc(desired, fetches) {
		return desired
	}
	desired = slices.Clone(desired)
	for i := range desired {
		switch d := &desired[i]; {
		case !fetches(*d):
		case d.Start.Rank == 0:
			d.Start.PrepareOnly = slices.ContainsFunc(d.FetchesWith, h.isPreparing)
		case d.Waiting:
			d.Waiting, d.Start.PrepareOnly = false, true
			if first := d.FetchesWith[0]; first.Rank == 0 && first.State == model.JobAssigned {
				h.Nudge(first.Host) // the job's first host may be waiting only for this host's files
			}
		}
	}
	return desired
}

// isPreparing reports whether one host of a multi-node job has yet to report that it has the job's
// files.
func (h *Hub) isPreparing(rank *model.Job) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.hosts[rank.Host]
	if e == nil || e.control == nil {
		return true
	}
	return !slices.ContainsFunc(e.reported, func(r wire.ReportedJob) bool {
		return r.Job == rank.Number && r.Lease == rank.Lease && r.AwaitsStart
	})
}

// reportRanks sends a heartbeat immediately if a job has received its files, or if the state of its
// grace signal (the warning before a stop) has changed. The other hosts of a multi-node job may be
// waiting for that report.
func (s *linkSession) reportRanks(jobs []wire.ReportedJob) error {
	for _, now := range jobs {
		same := func(sent wire.ReportedJob) bool {
			return sent.Job == now.Job && sent.Lease == now.Lease && sent.AwaitsStart == now.AwaitsStart && sent.Grace == now.Grace
		}
		if (now.AwaitsStart || now.Grace != wire.GraceNotDue) && !slices.ContainsFunc(s.reported, same) {
			return s.heartbeat()
		}
	}
	return nil
}
