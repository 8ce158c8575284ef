package describe

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/wire"
)

// Peers returns the table of controllers. With racks, their column replaces that of the HTTP address
// unless the table is wide.
func Peers(racks bool) table.Listing[wire.RaftPeer] {
	type column = table.Column[wire.RaftPeer]
	id, http := func(p wire.RaftPeer) string { return p.ID }, table.AllTables
	if racks {
		http = table.WideOnly
	}
	columns := []column{
		{Heading: "ID", In: table.AllTables, Cell: id},
		{Heading: "LEADER", In: table.AllTables, Cell: func(p wire.RaftPeer) string { return human.YesNo(p.Leader) }},
		{Heading: "VOTER", In: table.AllTables, Cell: func(p wire.RaftPeer) string { return human.YesNo(p.Voter) }},
		{Heading: "ADDRESS", In: table.AllTables, Cell: func(p wire.RaftPeer) string { return p.Address }},
		{Heading: "HTTP", In: http, Droppable: true, Cell: func(p wire.RaftPeer) string { return p.HTTP }},
		{Heading: "LAST", In: table.AllTables, Droppable: true, Cell: func(p wire.RaftPeer) string { return ifReported(p, p.LastLog) }},
		{Heading: "APPLIED", In: table.AllTables, Cell: func(p wire.RaftPeer) string { return ifReported(p, p.Applied) }},
		{Heading: "VERSION", In: table.AllTables, Cell: func(p wire.RaftPeer) string { return p.Build }},
		{Heading: "TERM", In: table.WideOnly, Cell: func(p wire.RaftPeer) string { return ifReported(p, p.Term) }},
		{Heading: "STATE", In: table.NarrowOnly, Cell: wire.RaftPeer.State},
		{Heading: "STATE", In: table.WideOnly, Cell: func(p wire.RaftPeer) string {
			return human.WithNote(wire.RaftPeer.State(p), cmp.Or(p.Halted, peerRole(p)))
		}},
	}
	if racks {
		columns = slices.Insert(columns, 1, column{Heading: "RACK", In: table.AllTables, Cell: func(p wire.RaftPeer) string { return p.Rack }})
	}
	return table.Listing[wire.RaftPeer]{Name: id, Columns: columns, Short: shortPeer}
}

// PeerNotes returns notes to print with the Peers table. They report failed or slow links,
// controllers that are replaying their Raft log, and whether the responding controller lacks a
// quorum and may therefore be the one that is cut off.
func PeerNotes(peers []wire.RaftPeer) (notes []string) {
	for _, pair := range wire.FailedLinks(peers) {
		state := "has failed"
		if wire.IsSlowLink(pair[0], pair[1]) {
			state = "is too slow"
		}
		notes = append(notes, "the link between "+pair[0].ID+" and "+pair[1].ID+" "+state+"; see: rc status")
	}
	for _, p := range peers {
		if p.Replay != nil {
			notes = append(notes, p.ID+" is replaying its log ("+p.Replay.String()+")")
		}
	}
	self := slices.IndexFunc(peers, func(p wire.RaftPeer) bool { return p.Self })
	if self >= 0 && len(peers) > 1 && !wire.QuorumOf(peers, "").Kept() {
		notes = append(notes, "this is "+peers[self].ID+"'s view; if it is cut off, the others may be working")
	}
	return notes
}

// shortPeer leaves the commit out of the version.
func shortPeer(p wire.RaftPeer) (cells map[string]string, below string) {
	number, _, _ := strings.Cut(p.Build, "+")
	return map[string]string{"VERSION": number}, ""
}

func ifReported(p wire.RaftPeer, n uint64) string {
	if p.Reachable || p.Self {
		return strconv.FormatUint(n, 10)
	}
	return ""
}

func peerRole(p wire.RaftPeer) string {
	if p.TieBreaker {
		return "tie-breaker"
	}
	return ""
}
