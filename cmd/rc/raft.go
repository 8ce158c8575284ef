package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/admin"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/wire"
)

type raftCmd struct {
	Status   raftStatusCmd   `cmd:"" help:"Show the cluster as one controller sees it."`
	Peers    raftPeersCmd    `cmd:"" help:"List the controllers."`
	Log      raftLogCmd      `cmd:"" help:"Show Raft log entries and their effects."`
	Transfer raftTransferCmd `cmd:"" help:"Make another controller the leader."`
	Remove   raftRemoveCmd   `cmd:"" help:"Remove a controller from the cluster."`
	Snapshot snapshotCmd     `cmd:"" help:"Back up and restore the cluster state."`
}

// nodeFlag selects a controller.
type nodeFlag struct {
	Node string `placeholder:"ID|URL" help:"Controller to query. Default: any controller."`
}

type raftStatusCmd struct {
	nodeFlag
	format
}

func (v *raftStatusCmd) Run(a *app, c *client.Client) error {
	s, err := c.RaftStatus(a.ctx, v.Node)
	if err != nil {
		return err
	}
	return v.show(a.stdout, s, s.Node, func() error { return admin.PrintStatus(a.stdout, s) })
}

type raftPeersCmd struct {
	nodeFlag
	format
}

func (v *raftPeersCmd) Run(a *app, c *client.Client) error {
	peers, err := c.RaftPeers(a.ctx, v.Node)
	if err != nil {
		return err
	}
	err = describe.Peers(wire.GroupByRack(peers)).Print(a.stdout, v.Output, peers, nil)
	for _, p := range peers {
		if p.TieBreaker && v.Output == table.FormatTable { // which has no room for it
			a.logf("%s is a tie-breaker", p.ID)
		}
	}
	if !table.IsData(v.Output) {
		for _, note := range describe.PeerNotes(peers) {
			a.logf("%s", note)
		}
	}
	return err
}

type raftTransferCmd struct {
	ID string `arg:"" optional:"" help:"New leader's ID, from rc raft peers. Default: the most up-to-date voting controller, avoiding those with lead: false if possible."`
	format
}

func (v *raftTransferCmd) Run(a *app, c *client.Client) error {
	done, err := c.TransferLeadership(a.ctx, v.ID)
	if err != nil {
		return err
	}
	if done.TieBreaker {
		a.logf("%s will transfer leadership again; to prevent that, remove lead: false from its controller.yaml", done.Leader)
	}
	return v.show(a.stdout, done, done.Leader, func() error {
		_, err := fmt.Fprintf(a.stdout, "%s is the leader\n", done.Leader)
		return err
	})
}

type raftLogCmd struct {
	Job    string `placeholder:"ID" help:"List only Raft commands about this job."`
	Device string `placeholder:"ID" help:"List only Raft commands about this device."`
	Host   string `placeholder:"HOST" help:"List only Raft commands about this host, its devices and their jobs."`
	Kind   string `placeholder:"KIND" help:"Filter by command kind, such as job.kill or job, or by operation: enqueue, schedule, allocate, sweep, auto-recover."`
	Since  string `placeholder:"INDEX|TIME" help:"Start at this log index, time or duration ago, e.g. 03:00 or 2h. Default: show the newest entries."`
	Until  string `placeholder:"INDEX|TIME" help:"Stop before this log index, time or duration ago."`
	N      int    `name:"limit" short:"n" default:"50" help:"Maximum number of entries. Ignored if you give a filter or a start time."`
	All    bool   `help:"List all entries, from the start of the log or from --since."`
	Follow bool   `short:"f" help:"Print new entries until Ctrl-C."`
	nodeFlag
	format
}

// followN is the number of entries that rc raft log -f requests at once.
const followN = 200

func (v *raftLogCmd) Run(a *app, c *client.Client) error {
	if v.N < 1 {
		return &failure.Usage{Text: "-n must be at least 1"}
	}
	p, err := v.period()
	if err != nil {
		return err
	}
	o := client.LogOptions{Since: p.since, N: v.N, Job: v.Job, Device: v.Device, Host: v.Host, Kind: v.Kind}
	// With both --since and --until, show the whole period regardless of -n.
	v.All = v.All || (v.Since != "" && v.Until != "")
	if v.All {
		o.Since, o.N = cmp.Or(o.Since, "1"), followN
	}
	o.NoTransfers = omitsTransfers(v.Output) && v.Job == "" && v.Kind == ""
	o.NoLabels = o.NoTransfers
	note := sync.OnceFunc(func() {
		a.logf("label updates, uptime records, file transfers, connections and job.prune are not listed; use -o wide")
	})
	if v.Until != "" && o.Since+v.Job+v.Device+v.Host+v.Kind == "" {
		if o.Index, err = p.endIndex(a, c, v.Node); err != nil {
			return err
		}
		o.Newest = true
	}
	var gaps gapNotes
	defer gaps.flush(a)
	return printPages(a, admin.EntryListing, v.Output, v.Follow, func() ([]wire.RaftEntry, bool, error) {
		page, err := c.RaftLog(a.ctx, v.Node, o)
		if err != nil {
			return nil, false, err
		}
		if o.Newest && page.More && len(page.Entries) > 0 {
			a.logf("entries before %d are not listed; use --since, or -n for more", page.Entries[0].Index)
		}
		if o.Index == 0 && !o.Newest {
			v.noteMissing(a, page)
		}
		if page.Omitted > 0 {
			note()
		}
		behind := (v.Follow || v.All) && page.Next > o.Index && len(page.Entries) >= o.N
		o.Index = page.Next
		gaps.add(page.Node, p.gapsIn(page.Gaps))
		if v.Follow && !page.More && !behind {
			gaps.flush(a)
		}
		entries, passed := cutPage(page.Entries, p.endsBefore)
		if v.Follow || behind { // the next page repeats those that are not applied yet
			entries = slices.DeleteFunc(entries, func(e wire.RaftEntry) bool { return e.Index >= page.Next })
		}
		if !table.IsData(v.Output) && v.Output != table.FormatName {
			entries = admin.WithEffects(entries)
		}
		if v.Follow {
			o.N = followN
		}
		return entries, (page.More || behind) && !passed && !o.Newest, nil
	})
}

// logPeriod is a period whose bounds can also be log indexes.
type logPeriod struct {
	period
	untilIndex uint64 // exclusive; 0: none
}

func (v *raftLogCmd) period() (p logPeriod, err error) {
	since, until := v.Since, v.Until
	if isIndex(since) {
		since = ""
	}
	if isIndex(until) && !v.Follow { // parsePeriod refuses -f
		index, _ := strconv.ParseUint(until, 10, 64)
		p.untilIndex, until = max(index, 1), ""
	}
	p.period, err = parsePeriod(since, until, v.Follow)
	p.since = cmp.Or(p.since, v.Since)
	return p, err
}

// endsBefore reports whether an entry is after the period.
func (p logPeriod) endsBefore(e wire.RaftEntry) bool {
	return p.isAfter(e.Time) || (p.untilIndex != 0 && e.Index >= p.untilIndex)
}

// endIndex returns the index of the first entry after the period, or 0 if there is none yet.
func (p logPeriod) endIndex(a *app, c *client.Client, node string) (uint64, error) {
	if p.untilIndex != 0 {
		return p.untilIndex, nil
	}
	for o := (client.LogOptions{Since: p.until.Format(time.RFC3339Nano)}); ; {
		page, err := c.RaftLog(a.ctx, node, o)
		switch {
		case err != nil:
			return 0, err
		case len(page.Entries) > 0:
			return page.Entries[0].Index, nil
		case !page.More:
			return 0, nil
		}
		o.Index = page.Next
	}
}

// noteMissing reports the entries that the list lacks, given its first page.
func (v *raftLogCmd) noteMissing(a *app, page *wire.RaftLog) {
	if len(page.Gaps) == 0 && wire.KindNeedsEffects(v.Kind) && page.EffectsFrom > max(page.First, 1) {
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
