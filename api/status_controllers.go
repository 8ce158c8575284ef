package api

import (
	"context"
	"fmt"
	"slices"

	"rcd/wire"
)

// leaderWithoutSelf returns the leader of a majority that works on while this controller cannot use its
// disk or its link to that leader, or is too far behind it, or "".
func leaderWithoutSelf(peers []wire.RaftPeer) string {
	at := slices.IndexFunc(peers, func(p wire.RaftPeer) bool { return p.Leader && p.Working() && p.Replay == nil })
	failed := func(p wire.RaftPeer) bool {
		behind := !p.Leader && (p.Replay != nil || p.IsStarved())
		return p.Self && (p.DiskFailed() || behind || !p.LinkedWith(peers[at]))
	}
	if at < 0 || !slices.ContainsFunc(peers, failed) || !wire.QuorumOf(peers, "").Kept() {
		return ""
	}
	return peers[at].ID
}

// noDecisions describes why the cluster accepts no changes.
func (s *server) noDecisions(q wire.Quorum, peers []wire.RaftPeer) wire.Problem {
	p := wire.Problem{Code: "no_leader", Command: "rc raft peers", Message: "the controllers have no leader, so no job can start and no request is accepted; running jobs continue"}
	if q.Reachable < q.Needed {
		p.Message = fmt.Sprintf("from %s, only %d of %d controllers are reachable and %d are needed. If %[1]s is cut off, the others may be working, so run rc status on their machines first. "+
			`Otherwise no job can start, but running jobs continue. Start the others; if they are permanently lost, follow docs/operate/repair-controller.md`,
			s.NodeID, q.Reachable, q.Voters, q.Needed)
	}
	if q.Voters == 1 {
		p.Message = "the only controller is not working, so no job can start and no request is accepted; running jobs continue"
	}
	running := q.Reachable
	for _, peer := range peers {
		if peer.Voter && peer.Slow {
			running++
		}
	}
	leader, replays := findPeer(peers, func(p wire.RaftPeer) bool { return p.Leader && p.Replay != nil })
	switch {
	case running < q.Needed:
	case replays:
		p.Message, p.Command = fmt.Sprintf("no job can start until the leader %s has replayed its log; running jobs continue", leader.ID), ""
	case slices.ContainsFunc(peers, isSlow):
		p.Message = "the controllers respond too slowly to confirm a leader, so requests can time out and new jobs wait; running jobs continue"
	}
	return p
}

// controllerProblems lists what is wrong with controllers.
func controllerProblems(peers []wire.RaftPeer, q wire.Quorum) (out []wire.Problem) {
	alarms := map[string]bool{}
	for _, p := range peers {
		next, remove := "start it again", ""
		if q.Kept() { // otherwise no controller can be removed
			next, remove = next+", or remove it if it will not return", "rc raft remove "+p.ID
		}
		switch {
		case p.Halted != "":
			out = append(out, wire.Problem{Code: "controller_halted", Controller: p.ID, Message: fmt.Sprintf("controller %s has stopped permanently: %s", p.ID, p.Halted), Command: remove})
		case p.OtherCluster:
			out = append(out, wire.Problem{Code: "controller_in_other_cluster", Controller: p.ID, Command: remove, Message: fmt.Sprintf(
				"another cluster responds at %s, the address of controller %s, which has probably lost its data directory; "+
					"stop it so that no user reaches it, remove it, empty that directory, and join it again with a new code", p.Address, p.ID)})
		case p.Slow:
			out = append(out, wire.Problem{Code: wire.ProblemUnreachable, Controller: p.ID, Message: fmt.Sprintf(
				"controller %s does not respond in time, probably because it is overloaded or suspended; check the CPU load and memory of its machine (see %s)", p.ID, overloadGuide)})
		case !p.Reachable:
			out = append(out, wire.Problem{Code: wire.ProblemUnreachable, Controller: p.ID, Message: fmt.Sprintf("controller %s is unreachable; %s", p.ID, next), Command: remove})
		}
		for _, a := range p.Alarms {
			key := a.Message
			if a.Code == wire.AlarmClocks { // each controller has its own measurements
				key = a.Code
			}
			if !alarms[key] { // several controllers can report the same
				alarms[key] = true
				out = append(out, alarmProblem(a, p, peers))
			}
		}
	}
	return out
}

// linkProblems lists the failed links between controllers that work.
func linkProblems(peers []wire.RaftPeer) (out []wire.Problem) {
	for _, pair := range wire.FailedLinks(peers) {
		a, b := pair[0], pair[1]
		if wire.IsSlowLink(a, b) {
			out = append(out, wire.Problem{Code: wire.ProblemSlow, Controller: a.ID, Peer: b.ID, Message: fmt.Sprintf(
				"requests between controllers %s and %s time out, probably because one of them is overloaded; check the CPU load of both machines", a.ID, b.ID)})
			continue
		}
		out = append(out, wire.Problem{Code: wire.ProblemLink, Controller: a.ID, Peer: b.ID, Command: "rc raft peers", Message: fmt.Sprintf(
			"the link between controllers %s and %s has failed; check the network and firewalls between %s and %s, in both directions, before you stop a controller",
			a.ID, b.ID, a.Address, b.Address)})
	}
	return out
}

// ownAlarms are those about the controller that reports them. The others are about the cluster.
var ownAlarms = []string{
	wire.AlarmDisk, wire.AlarmDiskFull, wire.AlarmDiskSlow, wire.AlarmSnapshot, wire.AlarmGaveUp, wire.AlarmBackup,
	wire.AlarmOutputCopies, wire.AlarmBundlesNotStored,
}

// alarmProblem returns the problem for an alarm that a controller reports.
func alarmProblem(a wire.Alarm, from wire.RaftPeer, peers []wire.RaftPeer) wire.Problem {
	id := from.ID
	p := wire.Problem{Code: a.Code, Message: a.Message, Since: &a.Since, Command: alarmCommand(a.Code, id)}
	if slices.Contains(ownAlarms, a.Code) {
		p.Controller = id
	}
	if a.Code == wire.AlarmDiskSlow && from.Leader && slices.ContainsFunc(peers, isFastVoter) {
		p.Command = "rc raft transfer"
	}
	return p
}

// isFastVoter reports whether a controller could take over from a leader with a slow disk.
func isFastVoter(p wire.RaftPeer) bool {
	slow := slices.ContainsFunc(p.Alarms, func(a wire.Alarm) bool { return a.Code == wire.AlarmDiskSlow })
	return p.Voter && p.Working() && !slow
}

// alarmCommand returns a command that shows more about an alarm of a controller, or "".
func alarmCommand(code, id string) string {
	switch code {
	case wire.AlarmWriteOffWithheld, wire.AlarmHostClocks, wire.AlarmDuplicateHost:
		return "rc hosts"
	case wire.AlarmBundlesAtRisk:
		return "rc raft peers"
	case wire.AlarmMemberBehind:
		return "rc version"
	case wire.AlarmDisk, wire.AlarmSnapshot, wire.AlarmGaveUp, wire.AlarmNoMajority, wire.AlarmOutputCopies:
		return "rc raft status --node " + id
	}
	return ""
}

// followerProblems lists the controllers that run, but could not replace the leader.
func (s *server) followerProblems(ctx context.Context, peers []wire.RaftPeer) (out []wire.Problem) {
	var last uint64 // a committed entry
	for _, p := range peers {
		last = max(last, p.Applied)
	}
	for _, p := range peers {
		switch {
		case !p.Reachable || p.Halted != "":
		case p.LacksSnapshot(peers): // the alarm of the leader has the cause
		case !p.Voter:
			text, waiting := "", s.backend.RaftStatus(ctx).NonVoters
			if i := slices.IndexFunc(waiting, func(n wire.NonVoter) bool { return n.ID == p.ID }); i >= 0 && waiting[i].Waiting != "" {
				text = ": " + waiting[i].Waiting
			}
			out = append(out, wire.Problem{Code: "controller_without_vote", Controller: p.ID, Message: fmt.Sprintf("controller %s has no vote yet%s", p.ID, text), Command: "rc raft status"})
		case p.LastLog+lagEntries < last:
			out = append(out, wire.Problem{
				Code: "controller_behind", Controller: p.ID, Command: "rc raft peers",
				Message: fmt.Sprintf("controller %s lacks %d entries of the log; it catches up by itself, unless its disk or its network is too slow", p.ID, last-p.LastLog),
			})
		}
	}
	return out
}
