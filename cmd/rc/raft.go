package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/table"
	"rcd/wire"
)

type raftCmd struct {
	Status   raftStatusCmd   `cmd:"" help:"Show the cluster as one controller sees it."`
	Peers    raftPeersCmd    `cmd:"" help:"List the controllers."`
	Log      raftLogCmd      `cmd:"" help:"Show the entries of the replicated log, and what they changed."`
	Transfer raftTransferCmd `cmd:"" help:"Make another controller the leader."`
	Remove   raftRemoveCmd   `cmd:"" help:"Remove a controller from the cluster."`
	Snapshot snapshotCmd     `cmd:"" help:"Back up and restore the lease table."`
}

// Help is shown by rc raft --help.
func (raftCmd) Help() string {
	return `Status, peers and log also work without a leader.

Examples:

    rc raft peers
    rc raft status --node c2
    rc raft log -n 20`
}

// nodeFlag selects a controller.
type nodeFlag struct {
	Node string `placeholder:"ID|URL" help:"Controller that responds; default: any."`
}

type raftStatusCmd struct {
	nodeFlag
	format
}

// Help is shown by rc raft status --help.
func (raftStatusCmd) Help() string {
	return `Also works without a leader.

Examples:

    rc raft status
    rc raft status --node c2 -o json`
}

func (v *raftStatusCmd) Run(a *app, c *client.Client) error {
	s, err := c.RaftStatus(a.ctx, v.Node)
	if err != nil {
		return err
	}
	return v.show(a.stdout, s, s.Node, func() error { return printStatus(a.stdout, s) })
}

func printStatus(w io.Writer, s *wire.RaftStatus) error {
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

type raftPeersCmd struct {
	nodeFlag
	format
}

// Help is shown by rc raft peers --help.
func (raftPeersCmd) Help() string {
	return `LAST is the last index in the log, APPLIED the last applied index, as reported by each controller. VERSION is the last one that the controller has reported. A controller in state halted has stopped permanently, and one in state disk_failed cannot use its disk; rc raft status --node ID shows the reason. If controllers have racks, the list is grouped by them. Also works without a leader.

Examples:

    rc raft peers
    rc raft peers -o json`
}

func (v *raftPeersCmd) Run(a *app, c *client.Client) error {
	peers, err := c.RaftPeers(a.ctx, v.Node)
	if err != nil {
		return err
	}
	return describe.Peers(wire.GroupByRack(peers)).Print(a.stdout, v.Output, peers, nil)
}

type raftTransferCmd struct {
	ID string `arg:"" optional:"" help:"ID of the next leader, as in rc raft peers. Default: the voter that has applied the most entries."`
	format
}

// Help is shown by rc raft transfer --help.
func (raftTransferCmd) Help() string {
	return `Makes another controller the leader, for example before you restart the present one. Jobs continue, and other commands wait for about a second. If the controller is already the leader, nothing changes.

Requires an admin token.

Examples:

    rc raft transfer
    rc raft transfer c2`
}

func (v *raftTransferCmd) Run(a *app, c *client.Client) error {
	done, err := c.TransferLeadership(a.ctx, v.ID)
	if err != nil {
		return err
	}
	return v.show(a.stdout, done, done.Leader, func() error {
		_, err := fmt.Fprintf(a.stdout, "%s is the leader\n", done.Leader)
		return err
	})
}

type raftLogCmd struct {
	Job    string `placeholder:"ID" help:"List only commands about this job."`
	Device string `placeholder:"ID" help:"List only commands about this device."`
	Host   string `placeholder:"HOST" help:"List only commands about this host, its devices and their jobs."`
	Kind   string `placeholder:"KIND" help:"List only commands of this kind, such as job.kill or job, or those of an operation: enqueue, schedule, allocate, sweep, auto-recover."`
	Since  string `placeholder:"INDEX|TIME" help:"Start at this index or time, or this long ago, such as 2h. Default: show the newest entries."`
	N      int    `name:"limit" short:"n" default:"50" help:"Maximum number of entries. Not used with a filter or a time."`
	All    bool   `help:"List all entries, from the start of the log or from --since."`
	Follow bool   `short:"f" help:"Print new entries until Ctrl-C."`
	nodeFlag
	format
}

// Help is shown by rc raft log --help.
func (raftLogCmd) Help() string {
	return `Prints the commands in the log of a controller, oldest first, and below each command what it changed. Commands of the same entry have the same index. Entries marked "uncommitted" can still be replaced. Environment variables and secrets are not printed. Also works without a leader.

A controller knows the effects of the entries after the snapshot that it has started from. To read the log of a controller that does not start, see: rcd log --help

Examples:

    rc raft log -n 20
    rc raft log --job j-41
    rc raft log --host box --since 2h
    rc raft log --kind device -f
    rc raft log --kind allocate
    rc raft log --since 4000 --node c3 -o json`
}

// followN is the number of entries that rc raft log -f requests at once.
const followN = 200

func (v *raftLogCmd) Run(a *app, c *client.Client) error {
	if v.N < 1 {
		return &failure.Usage{Text: "-n must be at least 1"}
	}
	o := client.LogOptions{Since: localSince(v.Since), N: v.N, Job: v.Job, Device: v.Device, Host: v.Host, Kind: v.Kind}
	if v.All {
		o.Since, o.N = cmp.Or(o.Since, "1"), followN
	}
	return printPages(a, entryListing, v.Output, v.Follow, func() ([]wire.RaftEntry, bool, error) {
		page, err := c.RaftLog(a.ctx, v.Node, o)
		if err != nil {
			return nil, false, err
		}
		if o.Index == 0 {
			v.noteMissing(a, page)
		}
		behind := (v.Follow || v.All) && page.Next > o.Index && len(page.Entries) >= o.N
		o.Index = page.Next
		entries := page.Entries
		if v.Follow || behind { // the next page repeats those that are not applied yet
			entries = slices.DeleteFunc(entries, func(e wire.RaftEntry) bool { return e.Index >= page.Next })
		}
		if !table.IsData(v.Output) && v.Output != table.FormatName {
			entries = withEffects(entries)
		}
		if v.Follow {
			o.N = followN
		}
		return entries, page.More || behind, nil
	})
}

// noteMissing reports the entries that the list lacks, given its first page.
func (v *raftLogCmd) noteMissing(a *app, page *wire.RaftLog) {
	if wire.KindNeedsEffects(v.Kind) && page.EffectsFrom > max(page.First, 1) {
		a.logf("%s knows the effects only from index %d on; older entries of this kind are missing", page.Node, page.EffectsFrom)
	}
	since, err := strconv.ParseUint(cmp.Or(v.Since, "0"), 10, 64)
	filtered := err != nil || v.Job+v.Device+v.Host+v.Kind != ""
	if v.All || v.Follow || filtered || len(page.Entries) == 0 {
		return
	}
	first, last := page.Entries[0].Index, page.Entries[len(page.Entries)-1].Index
	if cut := first > max(page.First, since) || last < page.Last; cut && last-first+1 >= uint64(v.N) {
		a.logf("only entries %d to %d are listed; use --all, or -n for more", first, last)
	}
}

// withEffects adds a row for each effect below its command, and for a decision other than "accepted".
func withEffects(entries []wire.RaftEntry) (rows []wire.RaftEntry) {
	for _, e := range entries {
		rows = append(rows, e)
		below := wire.RaftEntry{Index: e.Index, Position: e.Position, Term: e.Term, Time: e.Time, Committed: e.Committed}
		if e.Decision != "" && e.Decision != wire.DecisionAccepted {
			below.Kind, below.Summary = wire.KindDecision, e.Decision
			rows = append(rows, below)
		}
		for _, text := range e.Effects {
			below.Kind, below.Summary = wire.KindEffect, text
			rows = append(rows, below)
		}
	}
	return rows
}

var entryListing = table.Listing[wire.RaftEntry]{
	Name: func(e wire.RaftEntry) string { return strconv.FormatUint(e.Index, 10) },
	Columns: []table.Column[wire.RaftEntry]{
		{Heading: "INDEX", In: table.AllTables, Cell: func(e wire.RaftEntry) string { return strconv.FormatUint(e.Index, 10) }},
		{Heading: "POSITION", In: table.WideOnly, Cell: func(e wire.RaftEntry) string { return strconv.Itoa(e.Position) }},
		{Heading: "TERM", In: table.WideOnly, Cell: func(e wire.RaftEntry) string { return strconv.FormatUint(e.Term, 10) }},
		{Heading: "TIME", In: table.WideOnly, Cell: func(e wire.RaftEntry) string { return e.Time }},
		{Heading: "TIME", In: table.NarrowOnly, Cell: func(e wire.RaftEntry) string { return subsecond.ReplaceAllString(e.Time, "Z") }},
		{Heading: "KIND", In: table.AllTables, Cell: func(e wire.RaftEntry) string { return e.Kind }},
		{Heading: "SUMMARY", In: table.AllTables, Cell: func(e wire.RaftEntry) string {
			if !e.Committed {
				return strings.TrimSpace("uncommitted " + e.Summary)
			}
			return e.Summary
		}},
	},
}
