package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/internal/text/steps"
	"rcd/raftnode"
	"rcd/wire"
)

// Limits of the log listing.
const (
	defaultEntries = 20
	maxEntries     = 1000

	// peersWithin limits the time to query all members, so that one without a response does not
	// hide the others.
	peersWithin = 2 * time.Second
)

// The raft routes show the state of this controller, also without a leader. They are never
// forwarded.

func (s *server) raftStatus(w http.ResponseWriter, r *http.Request, _ auth.Identity) error {
	ctx, cancel := context.WithTimeout(r.Context(), requestDeadline)
	defer cancel()
	status := s.backend.RaftStatus(ctx)
	setDate(w, status.Now)
	return s.send(w, reply{status: http.StatusOK, body: status, index: status.FSMIndex, leader: status.Leader})
}

func (s *server) raftPeers(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	peers, err := s.peersOfMember(r.Context(), "no members to list")
	if err != nil {
		return err
	}
	if !seesUsers(who) {
		hideUsers(peers)
	}
	return s.send(w, reply{status: http.StatusOK, body: wire.RaftPeers{Peers: peers}, leader: s.backend.Leader().ID})
}

func (s *server) raftLog(w http.ResponseWriter, r *http.Request, _ auth.Identity) error {
	q := queryOf(r)
	n := int(q.int("n", 1, maxEntries, defaultEntries))
	filter, since, err := parseLogFilter(q)
	newest := q.bool("newest", false)
	if err = cmp.Or(err, q.err); err != nil {
		return err
	}
	walk, err := s.newLogWalk()
	if err != nil {
		return err
	}
	if walk.raft.Last == 0 {
		return s.notInCluster(r.Context(), "no log to show")
	}
	out := wire.RaftLog{
		Node: s.NodeID, Commit: walk.raft.Commit, First: walk.earliest(walk.raft.First), Last: walk.raft.Last,
		EffectsFrom: walk.earliest(eventlog.Known(s.backend.Events())), Entries: []wire.RaftEntry{},
	}
	if newest {
		walk.addNewest(r.Context(), &out, filter, since, n)
	} else {
		walk.addPage(r.Context(), &out, filter, since, n)
	}
	if walk.err != nil {
		return walk.err
	}
	out.Gaps = walk.gaps
	return s.send(w, reply{status: http.StatusOK, body: out, leader: s.backend.Leader().ID})
}

// notInCluster returns a refusal with the reason why this controller is not in a cluster.
func (s *server) notInCluster(ctx context.Context, lacks string) error {
	status := s.backend.RaftStatus(ctx)
	if why := cmp.Or(status.Waiting, status.Halted); why != "" {
		return refuse(wire.CodeNotInCluster,
			"%s is not in a cluster and has %s: %s; use another controller, or start the missing controllers", s.NodeID, lacks, why).
			with(steps.ShowStatus)
	}
	if status.State == string(raftnode.Forming) {
		return refuse(wire.CodeNotInCluster, "%s has %s yet, because it is still forming or joining its cluster; try again in a few seconds", s.NodeID, lacks).
			with(steps.ShowStatus)
	}
	return refuse(wire.CodeNotInCluster,
		"%s has %s yet, because no leader has sent it the Raft log; wait for the election, or ask another controller what delays it", s.NodeID, lacks).
		with(steps.ShowStatus)
}
