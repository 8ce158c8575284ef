package admin

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/wire"
)

// PrintStatus prints the details of rc raft status.
func PrintStatus(w io.Writer, s *wire.RaftStatus) error {
	number := func(n uint64) string { return strconv.FormatUint(n, 10) }
	holdoff, copies, plain := "", "", ""
	if s.HoldoffMS > 0 {
		holdoff = human.Duration(time.Duration(s.HoldoffMS)*time.Millisecond) + " remaining"
	}
	if o := s.OutputCopies; o != nil {
		copies = fmt.Sprintf("output of %d jobs, %d of them complete, %d of %d MB", o.Jobs, o.Complete, o.Bytes>>20, o.Limit>>20)
		if o.Waiting > 0 {
			copies += fmt.Sprintf("; %d more to copy", o.Waiting)
		}
	}
	if s.PlainHTTP != "" {
		plain = s.PlainHTTP + " (not encrypted)"
	}
	rows := [][2]string{
		{"node", s.Node},
		{"state", s.State},
		{"reason", s.Waiting},
		{"halted", s.Halted},
		{"leader", human.WithNote(human.FirstOf(s.Leader, "none"), s.LeaderAddr)},
		{"voters", strings.Join(s.Voters, ", ")},
		{"joining", joining(s.NonVoters)},
		{"term", number(s.Term)},
		{"epoch", number(s.Epoch)},
		{"cluster", fmt.Sprintf("%s, generation %d", human.FirstOf(s.ClusterID, "none yet"), s.Generation)},
		{"log", fmt.Sprintf("last %d, committed %d, applied %d, snapshot at %d", s.LastLog, s.Commit, s.Applied, s.LastSnapshot)},
		{"table", fmt.Sprintf("at %d, digest %s", s.FSMIndex, s.Digest)},
		{"holdoff", holdoff},
		{"now", s.Now.UTC().Format(time.RFC3339)},
		{"uptime", human.Duration(time.Duration(s.UptimeMS) * time.Millisecond)},
		{"agents", fmt.Sprintf("%d, %d attached here", s.Agents, s.Attached)},
		{"rows", counts(s.Counts)},
		{"copies", copies},
		{"http", plain},
	}
	for _, alarm := range s.Alarms {
		rows = append(rows, [2]string{"ALARM", fmt.Sprintf("%s since %s: %s", alarm.Code, alarm.Since.UTC().Format(time.RFC3339), alarm.Message)})
	}
	return table.PrintDetails(w, rows)
}

// joining lists the controllers without a vote.
func joining(list []wire.NonVoter) string {
	var parts []string
	for _, n := range list {
		parts = append(parts, human.WithNote(n.ID, n.Waiting))
	}
	return strings.Join(parts, ", ")
}

func counts(rows map[string]int) string {
	var parts []string
	for name, n := range rows {
		parts = append(parts, fmt.Sprintf("%s %d", name, n))
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}

// WithEffects adds a row for each effect below its command, and for a decision other than "accepted".
func WithEffects(entries []wire.RaftEntry) (rows []wire.RaftEntry) {
	for _, e := range entries {
		rows = append(rows, e)
		below := wire.RaftEntry{Index: e.Index, Position: e.Position, Term: e.Term, Time: e.Time, Committed: e.Committed}
		if e.Decision != "" && e.Decision != wire.DecisionAccepted {
			below.Kind, below.Summary = wire.KindDecision, e.Decision
			rows = append(rows, below)
		}
		for _, text := range effectRows(e) {
			below.Kind, below.Summary = wire.KindEffect, text
			rows = append(rows, below)
		}
	}
	return rows
}

// effectRows returns the effects of an entry. The explanation of a new leader gets a row for each clause, because a
// terminal with 80 columns would cut it off.
func effectRows(e wire.RaftEntry) []string {
	if e.Kind != "epoch.begin" || len(e.Effects) == 0 {
		return e.Effects
	}
	return strings.Split(strings.NewReplacer("leader after ", "leader\nafter ", "; ", "\n").Replace(strings.Join(e.Effects, "\n")), "\n")
}

// EntryListing is the table of rc raft log.
var EntryListing = table.Listing[wire.RaftEntry]{
	Name: func(e wire.RaftEntry) string { return strconv.FormatUint(e.Index, 10) },
	Columns: []table.Column[wire.RaftEntry]{
		{Heading: "INDEX", In: table.AllTables, Cell: func(e wire.RaftEntry) string { return strconv.FormatUint(e.Index, 10) }},
		{Heading: "POSITION", In: table.WideOnly, Cell: func(e wire.RaftEntry) string { return strconv.Itoa(e.Position) }},
		{Heading: "TERM", In: table.WideOnly, Cell: func(e wire.RaftEntry) string { return strconv.FormatUint(e.Term, 10) }},
		{Heading: "TIME", In: table.WideOnly, Cell: func(e wire.RaftEntry) string { return e.Time }},
		{Heading: "TIME", In: table.NarrowOnly, Cell: func(e wire.RaftEntry) string { return subsecond().ReplaceAllString(e.Time, "Z") }},
		{Heading: "KIND", In: table.AllTables, Cell: func(e wire.RaftEntry) string { return e.Kind }},
		{Heading: "SUMMARY", In: table.AllTables, Cell: func(e wire.RaftEntry) string {
			switch {
			case !e.Committed:
				return strings.TrimSpace("uncommitted " + e.Summary)
			case e.Repeat:
				return "repeat " + e.Summary
			}
			return e.Summary
		}},
	},
}
