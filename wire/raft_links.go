package wire

import "slices"

// canVote reports whether the member can count toward a quorum, ignoring the state of its network
// links.
func (p RaftPeer) canVote(peers []RaftPeer) bool {
	return p.Voter && p.Working() && !p.LacksSnapshot(peers)
}

// LinkedWith reports whether neither of two members has reported that it cannot reach the other.
func (p RaftPeer) LinkedWith(other RaftPeer) bool {
	return !slices.Contains(p.Unreachable, other.ID) && !slices.Contains(other.Unreachable, p.ID)
}

// FailedLinks returns the pairs of working voters in which at least one cannot reach the other, in
// the order of the peers.
func FailedLinks(peers []RaftPeer) (pairs [][2]RaftPeer) {
	working := slices.DeleteFunc(slices.Clone(peers), func(p RaftPeer) bool { return !p.Voter || !p.Working() })
	for i, a := range working {
		for _, b := range working[i+1:] {
			if !a.LinkedWith(b) {
				pairs = append(pairs, [2]RaftPeer{a, b})
			}
		}
	}
	return pairs
}

// LinksKnown reports whether, for every pair of controllers, at least one has reported whether it
// can reach the other. Such reports are missing from controllers that were reached only indirectly
// (RaftPeer.Through). If LinksKnown returns false, asking another controller may reveal more.
func LinksKnown(peers []RaftPeer) bool {
	return len(slices.DeleteFunc(slices.Clone(peers), func(p RaftPeer) bool { return p.Through == "" })) < 2
}

// ReachesMajority reports whether the member can communicate with enough working voters to lead.
func (p RaftPeer) ReachesMajority(peers []RaftPeer) bool {
	working := slices.DeleteFunc(slices.Clone(peers), func(other RaftPeer) bool { return !other.canVote(peers) })
	return p.votesAmong(working) >= QuorumOf(peers, "").Needed
}

// SurvivesLoss reports whether the remaining voters are certain to elect a leader if the
// controllers whose IDs are in lost fail.
func SurvivesLoss(peers []RaftPeer, lost []string) bool {
	rest := slices.DeleteFunc(slices.Clone(peers), func(p RaftPeer) bool { return !p.canVote(peers) || slices.Contains(lost, p.ID) })
	return elects(rest, QuorumOf(peers, "").Needed)
}

// votesAmong returns how many votes p can get from voters: its own, plus one from each voter that
// it is known to be able to communicate with.
func (p RaftPeer) votesAmong(voters []RaftPeer) (votes int) {
	for _, other := range voters {
		unknown := p.Through != "" && other.Through != "" // neither has reported which controllers it can reach
		if other.ID == p.ID || (p.LinkedWith(other) && !unknown) {
			votes++
		}
	}
	return votes
}

// spareOf computes Quorum.Spare for a set of working voters: how many of them can fail while the
// rest can still elect a leader. It returns -1 if no voter can get the needed votes even now.
func spareOf(voters []RaftPeer, needed int) int {
	if !slices.ContainsFunc(voters, func(p RaftPeer) bool { return p.votesAmong(voters) >= needed }) {
		return -1
	}
	tolerated := 0
	for electsWithoutAny(tolerated+1, voters, 0, needed) {
		tolerated++
	}
	return tolerated
}

// electsWithoutAny reports whether the voters can still elect a leader, no matter which n of
// voters[from:] fail.
func electsWithoutAny(n int, voters []RaftPeer, from, needed int) bool {
	if n == 0 {
		return elects(voters, needed)
	}
	for i := from; i < len(voters); i++ {
		if !electsWithoutAny(n-1, slices.Concat(voters[:i], voters[i+1:]), i, needed) {
			return false
		}
	}
	return true
}

// elects reports whether the voters are certain to elect a leader. That requires a group in which
// every voter can get the needed votes from within the group. A single well-connected voter is not
// enough, because it gets no votes if it lacks the last log entry.
func elects(voters []RaftPeer, needed int) bool {
	group := slices.DeleteFunc(slices.Clone(voters), func(p RaftPeer) bool { return p.votesAmong(voters) < needed })
	if len(group) == len(voters) {
		return len(group) > 0
	}
	return elects(group, needed)
}
