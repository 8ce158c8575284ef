package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"rcd/fsm"
	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/wire"
)

// minRedundant is the smallest number of voters of which one may fail.
const minRedundant = 3

// RackSurvival returns whether the cluster survives the loss of any one rack, or nil if no controller
// and no host names a rack.
func RackSurvival(peers []wire.RaftPeer, table *fsm.View) *wire.RackSurvival {
	verdict, _ := survival(peers, hostRacks(table))
	return verdict
}

// hostRacks returns the rack of each host that has one.
func hostRacks(table *fsm.View) (racks []string) {
	for _, a := range table.Agents() {
		if rack := model.RackOf(slices.Values(table.DevicesOn(a.Host))); rack != "" {
			racks = append(racks, rack)
		}
	}
	return racks
}

// survival decides whether the voters among the peers keep a majority without any one rack. The verdict
// is nil if no rack is named. There is a problem if moving controllers would help; a controller that is
// down is a problem of its own. otherRacks are further racks to which a controller could move.
func survival(peers []wire.RaftPeer, otherRacks []string) (*wire.RackSurvival, []wire.Problem) {
	l := layoutOf(peers, otherRacks)
	if len(l.racks) == 0 {
		return nil, nil
	}
	s := &wire.RackSurvival{Down: l.down, WithoutRack: peerIDs(l.unplaced), Moves: l.moves()}
	s.Verdict, s.Decisive = l.verdict()
	s.Message = l.sentence(s)
	switch {
	case s.Moves != nil:
		return s, []wire.Problem{{Code: wire.ProblemRackDecisive, Message: l.advice(s.Moves), Command: "rc raft peers"}}
	case l.quorum.Voters < minRedundant:
		s.Message += fmt.Sprintf("; it needs %d controllers in %[1]d racks", minRedundant)
	case s.Verdict == wire.SurvivalUnknown:
		s.Message += "; " + l.nameRacks()
	}
	return s, nil
}

// layout is where the voters are.
type layout struct {
	peers    []wire.RaftPeer
	quorum   wire.Quorum
	racks    map[string][]wire.RaftPeer // contains each named rack, also those without voters
	unplaced []wire.RaftPeer            // without a rack
	down     []string
}

func layoutOf(peers []wire.RaftPeer, otherRacks []string) layout {
	l := layout{peers: peers, quorum: wire.QuorumOf(peers, ""), racks: map[string][]wire.RaftPeer{}}
	names := map[string]string{} // the first spelling, by model.RackKey
	add := func(rack string) string {
		key := model.RackKey(rack)
		if _, known := names[key]; !known && key != "" {
			names[key], l.racks[rack] = rack, nil
		}
		return names[key]
	}
	for _, rack := range otherRacks {
		add(rack)
	}
	for _, p := range peers {
		p.Rack = add(p.Rack)
		if !p.Voter {
			continue
		}
		if p.Rack == "" {
			l.unplaced = append(l.unplaced, p)
		} else {
			l.racks[p.Rack] = append(l.racks[p.Rack], p)
		}
		if !p.Working() {
			l.down = append(l.down, p.ID)
		}
	}
	return l
}

// names returns the racks, sorted.
func (l layout) names() []string { return slices.Sorted(maps.Keys(l.racks)) }

// perRack is the most voters that a rack may have.
func (l layout) perRack() int { return l.quorum.Voters - l.quorum.Needed }

// verdict also returns the decisive racks. Voters without a rack may all be in any one rack.
func (l layout) verdict() (_ wire.Survival, decisive []string) {
	certain := true
	for _, rack := range l.names() {
		voters := l.racks[rack]
		if slices.ContainsFunc(voters, wire.RaftPeer.Working) && !wire.SurvivesLoss(l.peers, peerIDs(voters)) {
			decisive = append(decisive, rack)
		}
		certain = certain && wire.SurvivesLoss(l.peers, peerIDs(slices.Concat(voters, l.unplaced)))
	}
	switch {
	case l.quorum.Spare() <= 0 || decisive != nil:
		return wire.DoesNotSurvive, decisive
	case !certain:
		return wire.SurvivalUnknown, nil
	}
	return wire.Survives, nil
}

// sentence returns a verdict in words.
func (l layout) sentence(s *wire.RackSurvival) string {
	switch {
	case s.Verdict == wire.Survives:
		return "the cluster survives the loss of any one rack"
	case s.Verdict == wire.SurvivalUnknown:
		return "it is not known whether the cluster survives the loss of a rack"
	case !l.quorum.Kept():
		return "the cluster has already lost its quorum"
	}
	lost := "rack " + series(s.Decisive, "or")
	if l.quorum.Reachable == l.quorum.Needed && slices.ContainsFunc(l.unplaced, wire.RaftPeer.Working) {
		lost = "any rack with a controller"
	} else if s.Decisive == nil {
		lost = "every rack"
	}
	text := "the cluster does not survive the loss of " + lost
	if l.down != nil {
		text += " while " + areNamed(l.down) + " down"
	} else if l.quorum.LostToLinks > 0 {
		text += " while a link between controllers is down"
	}
	return text
}

// moves returns the last voters of each rack that has too many, each with the rack that has the fewest.
// It ignores which of them leads or is down, so that the advice stays the same.
func (l layout) moves() (moves []wire.RackMove) {
	limit, names := l.perRack(), l.names()
	if limit <= 0 {
		return nil // no placement helps
	}
	count := map[string]int{}
	for rack, voters := range l.racks {
		count[rack] = len(voters)
	}
	for _, rack := range names {
		for _, p := range l.racks[rack][min(limit, len(l.racks[rack])):] {
			move := wire.RackMove{Controller: p.ID}
			if to := slices.MinFunc(names, func(a, b string) int { return count[a] - count[b] }); count[to] < limit {
				move.To = to
				count[to]++
			}
			moves = append(moves, move)
		}
	}
	return moves
}

// advice returns which racks have too many voters, and what to do.
func (l layout) advice(moves []wire.RackMove) string {
	var crowded, steps, toNew []string
	voters, limit := l.quorum.Voters, l.perRack()
	for _, rack := range l.names() {
		if n := len(l.racks[rack]); n > limit {
			crowded = append(crowded, fmt.Sprintf("rack %s has %d", rack, n))
		}
	}
	for _, m := range moves {
		if m.To == "" {
			toNew = append(toNew, m.Controller)
		} else {
			steps = append(steps, m.Controller+" to rack "+m.To)
		}
	}
	if toNew != nil {
		steps = append(steps, series(toNew, "and")+" to "+textfmt.Count((len(toNew)+limit-1)/limit, "new rack"))
	}
	text := fmt.Sprintf("one rack failure can stop the cluster: %s of the %d controllers, but no rack should have more than %d. Move %s",
		series(crowded, "and"), voters, limit, series(steps, "and"))
	if limit == 1 && voters > minRedundant { // four voters need four racks
		text += ", or run 3 or 5 controllers, for which 3 racks are enough"
	}
	if l.unplaced != nil {
		text += ". Before that, " + l.nameRacks()
	}
	return text
}

// nameRacks returns what to do about the voters without a rack.
func (l layout) nameRacks() string {
	return "set rack in controller.yaml on " + series(peerIDs(l.unplaced), "and")
}

// redundancyProblem reports two voters. They fail more often than one, which an operator has chosen.
func redundancyProblem(peers []wire.RaftPeer) []wire.Problem {
	if joining := len(peers) >= minRedundant; joining || wire.QuorumOf(peers, "").Voters != 2 {
		return nil
	}
	return []wire.Problem{{
		Code: wire.ProblemNoRedundancy, Command: "rc token create --role controller --name NAME",
		Message: "the cluster has only 2 voting controllers, so it loses its quorum if either fails. Add a third controller",
	}}
}

func peerIDs(peers []wire.RaftPeer) (list []string) {
	for _, p := range peers {
		list = append(list, p.ID)
	}
	return list
}

// series returns words as in "a, b and c".
func series(words []string, conjunction string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + " " + conjunction + " " + words[last]
}
