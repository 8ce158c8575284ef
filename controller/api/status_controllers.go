package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"rcd/internal/version"
	"rcd/wire"
)

// repairGuide is the page of the manual about controllers that have failed.
const repairGuide = "docs/operate/repair-controller.md"

// leaderWithoutSelf detects that only this controller is broken while the cluster still works. It
// returns the leader's ID if the cluster has a quorum, but this controller has a failed disk,
// cannot reach the leader or is too far behind. Otherwise it returns "".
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

// noDecisions returns the rc status problem for a cluster that has no working leader, with a
// message that gives the likely cause.
func (s *server) noDecisions(q wire.Quorum, peers []wire.RaftPeer) wire.Problem {
	p := wire.Problem{Code: "no_leader", Command: "rc raft peers"}
	title, rest := "the controllers have no leader", ", so no jobs can start and no requests are accepted. Running jobs continue"
	if q.Voters == 1 {
		title = "the only controller is not working"
	} else if q.Reachable < q.Needed {
		title = "controller " + s.NodeID + " has no quorum"
		rest = fmt.Sprintf(": it reaches only %d of %d controllers, including itself, so no jobs can start, but running jobs continue. "+
			"Check whether the others are working without it, and start any that have stopped (see %s)", q.Reachable, q.Voters, repairGuide)
	}
	running := q.Reachable
	for _, peer := range peers {
		if peer.Voter && peer.Slow {
			running++
		}
	}
	leader, replays := findPeer(peers, func(p wire.RaftPeer) bool { return p.Leader && p.Replay != nil })
	stalled, why := stalledElections(peers)
	switch {
	case running < q.Needed && !slices.ContainsFunc(peers, isElecting):
	case replays:
		p.Command = ""
		title, rest = "the leader "+leader.ID+" is not ready yet", ", so no jobs can start until it has replayed its log. Running jobs continue"
	case stalled != "":
		title, rest = stalled, why
	case slices.ContainsFunc(peers, isSlow):
		title, rest = "the controllers are responding too slowly to confirm a leader", ", so requests may time out and new jobs must wait. Running jobs continue"
	}
	return stated(p, title, rest)
}

// failedController returns the problem for a controller that has halted or is unreachable. The
// controller may come back, so removing it is offered only as an alternative, never as the main
// advice.
func failedController(p wire.RaftPeer, q wire.Quorum) wire.Problem {
	problem := wire.Problem{Code: wire.ProblemUnreachable, Controller: p.ID}
	name := "controller " + p.ID
	removeWhen := "Only if " + p.ID + " is permanently lost"
	switch {
	case p.Halted != "":
		problem.Code, problem.Command = "controller_halted", "rc raft status --node "+p.ID
		cause, _, _ := strings.Cut(p.Halted, ". ") // omit the repair steps, which problem.Command shows
		problem = stated(problem, name+" has halted", ": "+cause+". To repair it, see "+repairGuide)
		removeWhen = "To replace " + p.ID + ", after you have stopped it"
	case p.OtherCluster:
		problem.Code, problem.Command = "controller_in_other_cluster", "rc raft peers"
		problem = stated(problem, name+" has probably lost its data directory", fmt.Sprintf(": another cluster responds at its address, %s. "+
			"Stop %s so that no jobs go to that cluster, and check whether its data disk is mounted (see %s)", p.Address, p.ID, repairGuide))
		removeWhen = "Only if the data is gone, after you have stopped " + p.ID
	case p.TooOld:
		problem.Command = "rc raft peers"
		problem = stated(problem, name+"'s version is too old", ", so it is refused: "+tooOldText(p))
	case p.Slow:
		return stated(problem, name+" does not respond in time", ", probably because it is overloaded or suspended. "+
			"Check the CPU load and memory of its machine (see "+overloadGuide+")")
	default:
		problem.Command = "systemctl status rcd-serve"
		problem = stated(problem, name+" is unreachable",
			". Check its machine ("+cmp.Or(p.Address, "address unknown")+") and network, then the service on that machine")
	}
	if q.Kept() { // removing a controller requires a quorum
		problem.Alternatives = []wire.Alternative{{When: removeWhen, Command: "rc raft remove " + p.ID}}
	}
	return problem
}

// tooOldText returns a refused controller's version, and how to upgrade. That controller may be
// stopped, so the version is only the last one that it reported.
func tooOldText(p wire.RaftPeer) string {
	return fmt.Sprintf("%s last ran version %s; %s", p.ID, p.Build, version.UpgradeStep)
}

// controllerProblems returns an rc status problem for each halted or unreachable controller, and
// for each distinct alarm that the controllers report.
func controllerProblems(peers []wire.RaftPeer, q wire.Quorum) (out []wire.Problem) {
	alarms := map[string]bool{}
	for _, p := range peers {
		if p.Halted != "" || !p.Reachable {
			out = append(out, failedController(p, q))
		}
		for _, a := range p.Alarms {
			key := a.Subject + " " + a.Message
			if a.Code == wire.AlarmClocks { // deduplicate by code: each controller's measurements differ
				key = a.Code
			}
			if !alarms[key] { // several controllers can report the same alarm
				alarms[key] = true
				out = append(out, alarmProblem(a, p, peers))
			}
		}
	}
	return out
}

// linkProblems lists the failed network links between working controllers.
func linkProblems(peers []wire.RaftPeer) (out []wire.Problem) {
	for _, pair := range wire.FailedLinks(peers) {
		a, b := pair[0], pair[1]
		if wire.IsSlowLink(a, b) {
			out = append(out, stated(wire.Problem{Code: wire.ProblemSlow, Controller: a.ID, Peer: b.ID},
				fmt.Sprintf("requests between controllers %s and %s are timing out", a.ID, b.ID),
				", probably because one of them is overloaded. Check the CPU load of both machines"))
			continue
		}
		out = append(out, stated(wire.Problem{Code: wire.ProblemLink, Controller: a.ID, Peer: b.ID, Command: "rc raft peers"},
			fmt.Sprintf("the link between controllers %s and %s has failed", a.ID, b.ID),
			fmt.Sprintf(", so stopping a controller may cost the cluster its quorum. Check the network and firewalls between %s and %s, in both directions", a.Address, b.Address)))
	}
	return out
}

// ownAlarms are the alarms that concern the reporting controller, rather than the whole cluster.
var ownAlarms = []string{
	wire.AlarmDisk, wire.AlarmDiskFull, wire.AlarmDiskSlow, wire.AlarmSnapshot, wire.AlarmGaveUp, wire.AlarmBackup,
	wire.AlarmOutputCopies, wire.AlarmBundlesNotStored,
}

// alarmProblem returns the problem for an alarm that a controller reports.
func alarmProblem(a wire.Alarm, from wire.RaftPeer, peers []wire.RaftPeer) wire.Problem {
	id := from.ID
	p := wire.Problem{Code: a.Code, Message: a.Message, Since: &a.Since, Host: a.Host, Command: cmp.Or(a.Command, alarmCommand(a.Code, id))}
	p.Headline, p.Subject, p.Hosts = a.Headline, a.Subject, a.Hosts
	p.PartOf = a.PartOf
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

// alarmCommand returns a command that shows more about an alarm from controller id, or "".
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

// followerProblems lists the controllers that are running but could not take over as leader.
func (s *server) followerProblems(ctx context.Context, peers []wire.RaftPeer) (out []wire.Problem) {
	var last uint64 // the highest index known to be committed
	for _, p := range peers {
		last = max(last, p.Applied)
	}
	for _, p := range peers {
		switch {
		case !p.Reachable || p.Halted != "":
		case p.LacksSnapshot(peers): // skip: the leader already raises an alarm for this
		case !p.Voter:
			text, waiting := "", s.backend.RaftStatus(ctx).NonVoters
			if i := slices.IndexFunc(waiting, func(n wire.NonVoter) bool { return n.ID == p.ID }); i >= 0 && waiting[i].Waiting != "" {
				text = ": " + waiting[i].Waiting
			}
			out = append(out, stated(wire.Problem{Code: "controller_without_vote", Controller: p.ID, Command: "rc raft status"},
				"controller "+p.ID+" is not a voter yet", text))
		case p.LastLog+lagEntries < last:
			out = append(out, stated(wire.Problem{Code: "controller_behind", Controller: p.ID, Command: "rc raft peers"}, "controller "+p.ID+" is lagging",
				fmt.Sprintf(": it is %d log entries behind the leader. If it does not catch up, check its disk and network", last-p.LastLog)))
		}
	}
	return out
}
