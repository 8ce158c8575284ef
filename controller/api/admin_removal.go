package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"rcd/controller/api/auth"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// peersOfMember returns the cluster's controllers. It returns an API error if this controller is
// not one of them, because the others would reject its requests and so appear unreachable. lacks
// completes the error message "... is not in a cluster and has <lacks>".
func (s *server) peersOfMember(ctx context.Context, lacks string) ([]wire.RaftPeer, error) {
	if s.backend.Removed() {
		return nil, refuse(wire.CodeNotInCluster,
			"this controller was removed from the cluster; use another one").
			with(suggest.RC("Show how to add it again", "raft", "status", "--node", s.NodeID))
	}
	ctx, cancel := context.WithTimeout(ctx, peersWithin)
	defer cancel()
	query := s.backend.RaftPeers
	// turnOf is non-nil for a client's read request. Concurrent reads share one query of the other
	// controllers. Calls that this controller makes for itself get their own query, because they
	// must stop when their contexts end.
	if turnOf(ctx) != nil {
		query = s.sharedPeers
	}
	peers := query(ctx)
	if len(peers) == 0 {
		return nil, s.notInCluster(ctx, lacks)
	}
	if !slices.Contains(peerIDs(peers), s.NodeID) {
		return nil, refuse(wire.CodeNotInCluster, "this controller was removed from the cluster, or is still joining it; use another one").
			with(steps.ShowStatus)
	}
	return peers, nil
}

// previewRemoval reports the consequences of removing a controller.
func (s *server) previewRemoval(w http.ResponseWriter, r *http.Request, _ auth.Identity) error {
	peers, err := s.peersOfMember(r.Context(), "no members to remove")
	if err != nil {
		return err
	}
	if err := s.ifHalted(); err != nil {
		return err
	}
	id := r.PathValue("id")
	before, after := wire.QuorumOf(peers, ""), wire.QuorumOf(peers, id)
	switch {
	// A quorum seems to be missing, but the cause may be that this controller is cut off from the
	// others. Report "no leader" rather than blame the removal.
	case !before.Kept(), !after.Kept() && !wire.LinksKnown(peers) && !slices.ContainsFunc(peers, func(p wire.RaftPeer) bool { return p.Self && p.Leader }):
		return s.noLeader(r.Context())
	case !slices.Contains(peerIDs(peers), id):
		return refuse(wire.CodeNotFound, "there is no controller %q", id).with(steps.ShowPeers)
	case !after.Kept():
		return wouldStop(id, before, after)
	}
	if n := wire.UncopiedLogs(peers, id); n > 0 {
		return wouldLoseLogs(id, n)
	}
	out := wire.RemovalPreview{Controller: id, Quorum: after, Warnings: removalWarnings(peers, id)}
	out.Warnings = append(out.Warnings, s.backend.BundleWarnings(r.Context(), id)...)
	return s.send(w, reply{status: http.StatusOK, body: out, leader: s.backend.Leader().ID})
}

// removalWarnings describes the failures that the cluster would not survive after removing
// controller id. The result is empty if that controller is not a voter, and is never nil.
func removalWarnings(peers []wire.RaftPeer, id string) []string {
	warnings := []string{}
	rest := slices.DeleteFunc(slices.Clone(peers), func(p wire.RaftPeer) bool { return p.Voter && p.ID == id })
	if len(rest) == len(peers) {
		return warnings
	}
	if verdict, problems := survival(rest, nil); verdict != nil && verdict.Verdict != wire.Survives {
		text := fmt.Sprintf("without %s, %s", id, verdict.Message)
		for _, p := range problems {
			text += "; " + p.Message
		}
		warnings = append(warnings, text)
	}
	if q := wire.QuorumOf(rest, ""); q.Spare() == 0 {
		warnings = append(warnings, fmt.Sprintf(
			"without %s, the cluster stops if one more controller fails (%d of %d reachable, %d needed); add another one", id, q.Reachable, q.Voters, q.Needed))
	}
	return warnings
}

// wouldStop returns the error for removing controller id when the remaining controllers could not
// form a quorum.
func wouldStop(id string, before, after wire.Quorum) error {
	if after.LostToLinks > 0 {
		return refuse(wire.CodeQuorumLost, "without %s the cluster would stop, because too many links between the others have failed; first repair them", id).
			with(suggest.RC("Show the failed links", "status"))
	}
	return refuse(wire.CodeQuorumLost,
		"without %s the cluster would stop: %d of %d voters would be reachable, and %d are needed (now %d of %d, and %d are needed); first start the missing controllers, or add another one",
		id, after.Reachable, after.Voters, after.Needed, before.Reachable, before.Voters, before.Needed)
}

// wouldLoseLogs returns the error for removing controller id while n job logs remain to be copied
// from it.
func wouldLoseLogs(id string, n int) error {
	return refuse(wire.CodeLogsNotCopied,
		"the other controllers have yet to copy %s from %s; to give up these logs, stop %[2]s before you remove it",
		textfmt.Count(n, "job log"), id)
}
