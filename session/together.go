package session

import (
	"slices"

	"rcd/model"
	"rcd/wire"
)

// A job's files can take hours to arrive, but a multi-node program waits only minutes for its
// peers. The leader therefore first orders all ranks to prepare, and starts rank 0 once they all
// have their files. Hosts report this in every heartbeat, so a new leader needs no stored record of
// it.

// fetchesFiles reports whether a job's host may still have to fetch files into the job's directory.
// That excludes jobs with Files set, whose files are copied to the host before the start order.
func fetchesFiles(j *model.Job) bool {
	return j.State == model.JobAssigned && j.HasDirectory() && !j.Files
}

// otherRanks returns the other ranks of a job, in rank order.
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

// together returns a host's desired jobs, with PrepareOnly set on those that must wait for other
// ranks. It does not modify desired.
func (h *Hub) together(desired []Desired, protocol int) []Desired {
	fetches := func(d Desired) bool { return len(d.FetchesWith) > 0 }
	if protocol < model.ProtocolServed || !slices.ContainsFunc(desired, fetches) {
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
				h.Nudge(first.Host) // rank 0 may be waiting only for this rank
			}
		}
	}
	return desired
}

// isPreparing reports whether a rank's host has yet to report that it has the job's files.
func (h *Hub) isPreparing(rank *model.Job) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.hosts[rank.Host]
	if e == nil || e.control == nil {
		return true
	}
	// An older agent, installed after the job was placed, would never send that report.
	if e.control.hello.Protocol < model.ProtocolServed {
		return false
	}
	return !slices.ContainsFunc(e.reported, func(r wire.ReportedJob) bool {
		return r.Job == rank.Number && r.Lease == rank.Lease && r.AwaitsStart
	})
}

// reportRanks sends a heartbeat immediately if a job has finished preparing or the state of its
// grace signal has changed, because other ranks may be waiting for that report.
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
