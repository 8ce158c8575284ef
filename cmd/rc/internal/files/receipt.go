package files

import (
	"bytes"
	"context"
	"slices"

	"rcd/client"
	"rcd/cmd/rc/internal/stored"
	"rcd/internal/files/bundle/resultlist"
	"rcd/internal/text/slashpath"
	"rcd/model"
	"rcd/wire"
)

// A receipt allows the cluster to delete its only copy of a job's results. This file decides whether
// a download is complete enough for one. Each rank of a multi-node job has its own receipt.

// Receipt reports that the results of a finished job, or of one rank, are on this machine.
type Receipt = wire.JobReceipt

// inventory is the listing of one rank, before it is merged with those of the other ranks.
type inventory struct {
	job     string // File.JobID
	rank    *wire.Job
	version model.Download
	files   []File
	// whole is set if files also has everything that the rank wrote outside its --results paths.
	whole bool
}

// takeInventory records files as a rank's listing, unless the query omits some of its results.
func (l *List) takeInventory(rank *wire.Job, version model.Download, files []File, hasRest bool) {
	everything := len(l.only) == 0 || slices.Contains(l.only, ".")
	omitted := func(name string) bool { return !slashpath.WithinAny(name, l.only) }
	allResults := len(rank.Results) > 0 && !slices.ContainsFunc(rank.Results, omitted)
	if !l.wantsReceipts || l.path != "." || (!everything && !allResults) {
		return
	}
	own := inventory{job: l.ID, rank: rank, version: version, files: slices.Clone(files), whole: everything && hasRest}
	for i := range own.files {
		own.files[i].rank = rank
	}
	l.inventories = append(l.inventories, own)
}

// takeStoredInventory is takeInventory for the results that the controllers store.
func (l *List) takeStoredInventory(rank *wire.Job, saved bool, files []File) {
	switch w := rank.Work; {
	case saved:
		l.takeInventory(rank, model.DownloadSaved, files, false)
	case w == nil || w.Stored == nil: // only files outside --results are stored
	case w.Stored.Complete:
		l.takeInventory(rank, model.DownloadFinal, files, !w.LacksRest())
	default:
		l.takeInventory(rank, model.DownloadStored, files, false)
	}
}

// takeStoredInventories records each rank's part of l.Files, which was read from the controllers.
// That list does not say which rank wrote a file, so it lists several ranks again separately.
func (l *List) takeStoredInventories(ctx context.Context, c stored.Cluster, ranks []wire.Job, saved bool) {
	if !l.wantsReceipts {
		return
	}
	if len(ranks) == 1 {
		l.takeStoredInventory(&ranks[0], saved, l.Files)
		return
	}
	for i := range ranks {
		rank, part := &ranks[i], &List{ID: l.ID, path: l.path, only: l.only}
		if err := part.addStored(ctx, c, &wire.StoredResults{Attempt: stored.HostAttempt(rank)}, rank.ID); err != nil {
			l.inventories = nil // without this rank, it is unknown whose files it hides
			return
		}
		l.takeStoredInventory(rank, saved, part.Files)
	}
}

// Origin says from where a copy has read one rank's files.
type Origin struct {
	Stored bool // from the controllers
	Saved  bool // from the controllers' rc save snapshot
	// Listing is the host's list of the results, if it came with the copy.
	Listing []byte
}

// NeedsTransfer reports whether OfCopy must start a transfer job to list the rank.
func (o Origin) NeedsTransfer() bool { return !o.Stored && !o.Saved && len(o.Listing) == 0 }

// OfCopy lists the results that a copy could have read, only for List.Receipts. origins has an
// entry for the ID of each rank that had any of the copy's sources.
func OfCopy(ctx context.Context, c *client.Client, view *wire.JobView, origins map[string]Origin) (*List, error) {
	l, r := &List{ID: view.Job.ID}, newReader(c, Query{})
	for _, rank := range stored.Ranks(view) {
		from, read := origins[rank.ID]
		if !read {
			continue
		}
		part := &List{ID: l.ID, path: ".", wantsReceipts: true}
		if err := part.addOrigin(ctx, r, &rank, from); err != nil {
			return nil, err // without this rank, it is unknown whose files it hides
		}
		l.inventories = append(l.inventories, part.inventories...)
	}
	return l, nil
}

// addOrigin lists a rank's results and takes their inventory, which is invalid after an error.
func (l *List) addOrigin(ctx context.Context, c *reader, rank *wire.Job, from Origin) (err error) {
	switch {
	case from.Saved:
		err = l.addStored(ctx, stored.Saved{Client: c}, rank.Work.Saved, rank.ID)
		l.takeStoredInventory(rank, true, l.Files)
	case from.Stored:
		_, err = l.addStoredRank(ctx, c, rank)
	case from.NeedsTransfer():
		err = l.addHost(ctx, c, rank)
		l.takeInventory(rank, model.DownloadFinal, l.Files, true)
	default:
		err = l.addListing(rank, bytes.NewReader(from.Listing))
		l.takeInventory(rank, model.DownloadFinal, l.Files, true)
	}
	return err
}

// Receipts returns a receipt for each finished job or rank whose results are all on this machine.
// Files outside a job's --results paths are optional. has reports whether a file or link is on this
// machine. The list must come from a query with Query.Receipts.
func (l *List) Receipts(submitter string, has func(File) bool) (receipts []Receipt) {
	byJob := map[string][]inventory{}
	for _, own := range l.inventories {
		byJob[own.job] = append(byJob[own.job], own)
	}
	for _, ranks := range byJob {
		covered := coverage(ranks, has)
		for _, own := range ranks {
			if digest, complete := own.digest(covered); complete && client.Terminal(own.rank) {
				request := wire.FetchedRequest{Submitter: submitter, Download: own.version, Hosts: map[string]string{stored.Host(own.rank): digest}}
				receipts = append(receipts, Receipt{Job: own.rank.ID, SubmittedAt: own.rank.SubmittedAt, Request: request})
			}
		}
	}
	return receipts
}

// coverage returns a function that reports whether a download of a job includes one rank's file. If
// several ranks have a path, only one version is downloaded. That version replaces those that the
// other ranks merely started with, but not those that they wrote.
func coverage(ranks []inventory, has func(File) bool) func(File) bool {
	var merged List
	for _, own := range ranks {
		merged.Files = append(merged.Files, own.files...)
	}
	merged.merge()
	downloadedFrom := map[string]*wire.Job{}
	for _, f := range merged.Files {
		if !f.Mode.IsDir() && has(f) {
			downloadedFrom[f.Path] = f.rank
		}
	}
	return func(f File) bool {
		from, downloaded := downloadedFrom[f.Path]
		return downloaded && (from == f.rank || f.received)
	}
}

// digest returns the digest of everything that the rank wrote if all of it is covered, and otherwise
// that of its --results paths. complete is false if a result is not covered, or there is none.
func (own *inventory) digest(covered func(File) bool) (digest string, complete bool) {
	var all, results resultlist.Digest
	hasAll := own.whole
	for _, f := range own.files {
		isResult := len(own.rank.Results) == 0 || slashpath.WithinAny(f.Path, own.rank.Results)
		switch {
		case f.Mode.IsDir():
			continue
		case !covered(f) && isResult:
			return "", false
		case !covered(f):
			hasAll = false
		case isResult:
			results = results.With(f.Path, f.Bytes, f.Modified.UnixNano())
		}
		all = all.With(f.Path, f.Bytes, f.Modified.UnixNano())
	}
	if !hasAll {
		all = results
	}
	return all.String(), all != resultlist.Digest{}
}
