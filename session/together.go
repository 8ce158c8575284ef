package session

import (
	"slices"

	"rcd/model"
	"rcd/wire"
)

// The files of a job can take hours to arrive, and a program on several hosts waits only minutes for its peers.
// So all ranks are first ordered to prepare, and rank 0 starts when all have their files. The hosts report
// that in each heartbeat, so a new leader needs no record of it.

// fetchesFiles reports whether the host of a job is still to make its directory. Copied files are there
// before the order.
func fetchesFiles(j *model.Job) bool {
	return j.State == model.JobAssigned && j.HasDirectory() && !j.Files
}

// otherRanks returns the other ranks of a job, in their order.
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

// together returns the desired jobs of a host, with PrepareOnly for those that wait for other ranks. It does
// not change desired.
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
				h.Nudge(first.Host) // this rank may be the last for which it waits
			}
		}
	}
	return desired
}

// isPreparing reports whether the host of a rank is still to report that it has its files.
func (h *Hub) isPreparing(rank *model.Job) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.hosts[rank.Host]
	if e == nil || e.control == nil {
		return true
	}
	if e.control.hello.Protocol < model.ProtocolServed { // installed after the placement; it would never report
		return false
	}
	return !slices.ContainsFunc(e.reported, func(r wire.ReportedJob) bool {
		return r.Job == rank.Number && r.Lease == rank.Lease && r.AwaitsStart
	})
}

// reportRanks sends a heartbeat at once if a job has news for which the leader delays other ranks.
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
