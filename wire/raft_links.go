package wire

import "slices"

// canVote reports whether the member counts towards a majority, apart from its links.
func (p RaftPeer) canVote(peers []RaftPeer) bool {
	return p.Voter && p.Working() && !p.LacksSnapshot(peers)
}

// LinkedWith reports whether neither of two members has reported that it cannot reach the other.
func (p RaftPeer) LinkedWith(other RaftPeer) bool {
	return !slices.Contains(p.Unreachable, other.ID) && !slices.Contains(other.Unreachable, p.ID)
}

// FailedLinks returns the pairs of working voters that are not linked, in the order of the peers.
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

// LinksKnown reports whether each link has an end that has reported it. If not, another controller may know more.
func LinksKnown(peers []RaftPeer) bool {
	return len(slices.DeleteFunc(slices.Clone(peers), func(p RaftPeer) bool { return p.Through == "" })) < 2
}

// ReachesMajority reports whether the member is linked with enough working voters to lead.
func (p RaftPeer) ReachesMajority(peers []RaftPeer) bool {
	working := slices.DeleteFunc(slices.Clone(peers), func(other RaftPeer) bool { return !other.canVote(peers) })
	return p.votesAmong(working) >= QuorumOf(peers, "").Needed
}

// SurvivesLoss reports whether the voters are certain to elect a leader after some of them have failed.
func SurvivesLoss(peers []RaftPeer, lost []string) bool {
	rest := slices.DeleteFunc(slices.Clone(peers), func(p RaftPeer) bool { return !p.canVote(peers) || slices.Contains(lost, p.ID) })
	return elects(rest, QuorumOf(peers, "").Needed)
}

// votesAmong counts the voters that are linked with p, and p itself.
func (p RaftPeer) votesAmong(voters []RaftPeer) (votes int) {
	for _, other := range voters {
		unknown := p.Through != "" && other.Through != "" // neither has reported its links
		if other.ID == p.ID || (p.LinkedWith(other) && !unknown) {
			votes++
		}
	}
	return votes
}

// spareOf is Quorum.Spare for these working voters.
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

// electsWithoutAny reports whether the voters elect a leader without any n of voters[from:].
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

// elects reports whether there is a group in which each voter has the needed votes from the group. One voter with
// enough links would not do: it may lack the last entry, and then gets no votes.
func elects(voters []RaftPeer, needed int) bool {
	group := slices.DeleteFunc(slices.Clone(voters), func(p RaftPeer) bool { return p.votesAmong(voters) < needed })
	if len(group) == len(voters) {
		return len(group) > 0
	}
	return elects(group, needed)
}
