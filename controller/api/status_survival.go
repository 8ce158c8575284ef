package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"rcd/fsm"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// minRedundant is the smallest number of voters that can tolerate one failure.
const minRedundant = 3

// RackSurvival reports whether the controllers would keep a quorum after the loss of any one rack.
// It returns nil if no controller or host is configured with a rack.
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

// survival determines whether the voting controllers keep a quorum after losing any one rack. The
// first result is nil if no racks are configured. It returns a problem only if moving controllers
// would help; controllers that are down are reported elsewhere. otherRacks lists additional racks
// that a controller could move to.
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
		return s, []wire.Problem{stated(wire.Problem{Code: wire.ProblemRackDecisive, Command: "rc raft peers"},
			"one rack failure can stop the cluster", ": "+l.advice(s.Moves))}
	case l.quorum.Voters < minRedundant:
		s.Message += fmt.Sprintf("; it needs %d controllers in %[1]d racks", minRedundant)
	case s.Verdict == wire.SurvivalUnknown:
		s.Message += "; " + l.nameRacks()
	}
	return s, nil
}

// layout describes how the voting controllers are distributed over racks.
type layout struct {
	peers    []wire.RaftPeer
	quorum   wire.Quorum
	racks    map[string][]wire.RaftPeer // voters by rack; includes racks with no voters
	unplaced []wire.RaftPeer            // voters without a rack
	down     []string
}

func layoutOf(peers []wire.RaftPeer, otherRacks []string) layout {
	l := layout{peers: peers, quorum: wire.QuorumOf(peers, ""), racks: map[string][]wire.RaftPeer{}}
	names := map[string]string{} // maps model.RackKey to the first spelling seen of that rack's name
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

// perRack is the most voting controllers that a rack can have without its loss breaking the quorum.
func (l layout) perRack() int { return l.quorum.Voters - l.quorum.Needed }

// verdict reports whether the cluster survives the loss of any one rack, and lists the racks whose
// loss would break the quorum. It allows for the worst case, in which all voting controllers with
// no configured rack are in the lost one.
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

// sentence returns the message for users that explains s.Verdict, that is, whether the cluster
// survives the loss of any one rack.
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

// moves suggests which voting controllers to move so that no single rack's failure breaks the
// quorum. Each excess controller goes to the rack with the fewest, or has an empty To if a new rack
// is needed. It always picks the controllers listed last in a rack, regardless of which is the
// leader or is down, so that the advice does not change between calls.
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

// advice returns a message that names the racks with too many voters and says what to move.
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
	text := fmt.Sprintf("%s of the %d controllers, but no rack should have more than %d. Move %s",
		series(crowded, "and"), voters, limit, series(steps, "and"))
	if limit == 1 && voters > minRedundant { // four voters need four racks
		text += ", or run 3 or 5 controllers, for which 3 racks are enough"
	}
	if l.unplaced != nil {
		text += "; before that, " + l.nameRacks()
	}
	return text
}

// nameRacks returns the advice to configure a rack for each voter that has none.
func (l layout) nameRacks() string {
	return "set rack in controller.yaml on " + series(peerIDs(l.unplaced), "and")
}

// redundancyProblem reports a cluster with exactly two voters, which fails more often than a single
// controller. A single controller is not reported, because that is a deliberate choice.
func redundancyProblem(peers []wire.RaftPeer) []wire.Problem {
	if joining := len(peers) >= minRedundant; joining || wire.QuorumOf(peers, "").Voters != 2 {
		return nil
	}
	return []wire.Problem{stated(wire.Problem{Code: wire.ProblemNoRedundancy, Command: "rc token create --role controller --name NAME"},
		"the cluster has only 2 voting controllers", ", so it loses its quorum if either fails. Add a third controller")}
}

func peerIDs(peers []wire.RaftPeer) (list []string) {
	for _, p := range peers {
		list = append(list, p.ID)
	}
	return list
}

// series joins words in the form "a, b and c".
func series(words []string, conjunction string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + " " + conjunction + " " + words[last]
}
