package api

import (
	"fmt"
	"slices"
	"strings"

	"rcd/controller/api/auth"
	"rcd/internal/text/steps"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

const (
	// repeatedElections is how many elections within wire.ElectionWindow count as a problem. A
	// single machine that fails and recovers can cause two.
	repeatedElections = 3

	// overloadGuide is the page of the manual about the problems in this file.
	overloadGuide = "docs/operate/overload.md"
)

// advisedMultipliers are the values that rc status suggests, lowest first, for --raft-multiplier,
// the flag that scales Raft's timeouts. With a value above the last one, electing a new leader
// would take longer than requestDeadline.
var advisedMultipliers = []float64{5, 10}

// replayError marks an API error that occurred because a controller is still replaying its Raft
// log. The response then has wire.Error.Replaying set.
type replayError struct{ *refusal }

func (e replayError) Unwrap() error { return e.refusal }

// ifReplaying returns a replayError with the given code if this controller or the leader is
// replaying its log. Otherwise it returns nil.
func (s *server) ifReplaying(code string) error {
	id, progress := s.backend.Replaying()
	if progress == nil {
		return nil
	}
	next := "try again when it has finished"
	if leader := s.backend.Leader().ID; leader != "" && leader != id {
		next = "use another controller until it has finished"
	}
	return replayError{refuse(code, "controller %s is replaying its log (%s); %s", id, progress, next).with(steps.ShowReplay)}
}

// loadProblems reports overloaded controllers, replaying controllers and repeated elections. The
// messages omit user names, because they are sent to webhooks and stored in the Raft log.
func loadProblems(peers []wire.RaftPeer) (out []wire.Problem) {
	for _, p := range peers {
		if p.Overload != nil {
			out = append(out, overloadProblem(p, nil))
		}
	}
	for _, p := range peers {
		if p.Replay != nil {
			out = append(out, stated(wire.Problem{Code: wire.ProblemReplaying, Controller: p.ID, Replay: p.Replay}, "controller "+p.ID+" is replaying its log",
				fmt.Sprintf(" (%s). Wait for the replay to finish, and do not restart any controller until then", p.Replay)))
		}
	}
	return append(out, electionProblem(peers)...)
}

// overloadProblem describes an overloaded controller, and names the responsible users if any are
// given.
func overloadProblem(p wire.RaftPeer, users []wire.RejectedUser) wire.Problem {
	var symptoms []string
	next := "Give it more CPU cores, or reduce the load on its machine"
	if p.Overload.Starved {
		symptoms = append(symptoms, "was short of CPU time")
	}
	if p.Overload.Rejected > 0 {
		symptoms = append(symptoms, "rejected "+textfmt.Count(p.Overload.Rejected, "read"))
		next = "An administrator can run rc status to see who caused the load"
	}
	if len(users) > 0 {
		var senders []string
		for _, u := range users {
			senders = append(senders, readerText(u))
		}
		next = "The load came from " + series(senders, "and") + ", so look for a script that polls in a loop"
	}
	return stated(wire.Problem{Code: wire.ProblemOverloaded, Controller: p.ID}, "controller "+p.ID+" is overloaded",
		fmt.Sprintf(": it %s in the last minute. %s (see %s)", strings.Join(symptoms, " and "), next, overloadGuide))
}

// readerText describes how much a user's reads contributed to an overload.
func readerText(u wire.RejectedUser) string {
	return fmt.Sprintf("%s (%.1f s of reads, %d rejected)", u.Name, float64(u.ReadMS)/1000, u.Rejected)
}

// seesUsers reports whether the caller may see which users are overloading a controller.
func seesUsers(who auth.Identity) bool { return who.Role == model.RoleAdmin }

// nameUsers rewrites each problem about an overloaded controller so that it names the users who
// caused the load.
func nameUsers(problems []wire.Problem, peers []wire.RaftPeer) {
	for i := range problems {
		problem := &problems[i]
		p, _ := findPeer(peers, func(p wire.RaftPeer) bool { return p.ID == problem.Controller })
		if problem.Code == wire.ProblemOverloaded && len(p.Overload.Users) > 0 {
			problem.Message, problem.User = overloadProblem(p, p.Overload.Users).Message, p.Overload.Users[0].Name
		}
	}
}

// hideUsers removes the user names from the peers' overload reports.
func hideUsers(peers []wire.RaftPeer) {
	for i, p := range peers {
		if p.Overload != nil {
			peers[i].Overload = &wire.Overload{Starved: p.Overload.Starved, Rejected: p.Overload.Rejected}
		}
	}
}

// electionProblem returns an rc status problem if timeouts keep causing leader elections. Each
// controller counts the elections since it started, and the lowest count among the responding
// voters is used. Restarting any voter, whether to upgrade it or to apply the suggested setting,
// therefore clears the problem.
func electionProblem(peers []wire.RaftPeer) []wire.Problem {
	var counts []int
	var multipliers []float64
	for _, p := range peers {
		reports := p.RaftMultiplier > 0 // unreachable controllers report nothing
		if p.Voter && reports && p.Halted == "" {
			counts, multipliers = append(counts, p.Elections), append(multipliers, p.RaftMultiplier)
		}
	}
	// Ignore a cluster with one voter, whose reelections are not caused by timeouts.
	if counts == nil || slices.Min(counts) < repeatedElections || wire.QuorumOf(peers, "").Voters == 1 {
		return nil
	}
	current := slices.Min(multipliers)
	next := fmt.Sprintf("Since --raft-multiplier is already %g, check the CPU load, disks and network of the controllers", current)
	if advised, ok := advisedMultiplier(current); ok {
		next = fmt.Sprintf("If the controllers are busy or their network is slow, set \"raft_multiplier: %g\" in each controller.yaml (see %s)", advised, overloadGuide)
	}
	return []wire.Problem{stated(wire.Problem{Code: wire.ProblemElections, Command: "rc raft log --kind epoch"}, "the leader keeps changing",
		fmt.Sprintf(": %d elections in the last %g minutes were caused by timeouts. %s", slices.Min(counts), wire.ElectionWindow.Minutes(), next))}
}

// waitsForReplay reports whether this controller or the leader is replaying its log, which can
// block consistent reads.
func waitsForReplay(peers []wire.RaftPeer) bool {
	return slices.ContainsFunc(peers, func(p wire.RaftPeer) bool { return p.Replay != nil && (p.Self || p.Leader) })
}

// isSlow reports whether a controller is short of CPU time, or accepts connections without responding in time.
func isSlow(p wire.RaftPeer) bool { return p.Slow || p.IsStarved() }

func findPeer(peers []wire.RaftPeer, matches func(wire.RaftPeer) bool) (wire.RaftPeer, bool) {
	if at := slices.IndexFunc(peers, matches); at >= 0 {
		return peers[at], true
	}
	return wire.RaftPeer{}, false
}
