package cp

import (
	"context"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/stored"
	"rcd/filecopy"
	"rcd/wire"
)

// A copy counts as a fetch if it includes all of a finished job's results. A copy cannot tell results
// from submitted files, so this file lists the results afterward and looks for them on disk.

// mayCompleteFetch reports whether a copy writes files of a finished job's directory to this machine.
func mayCompleteFetch(job *wire.Job, o client.CopyOptions) bool {
	_, inside := storedNames(job, o)
	toDisk := o.Out == nil && o.Relay == nil
	return toDisk && inside && client.Terminal(job) && describe.HasDirectory(job) && !readsVolume(job, o)
}

// sendReceipts tells the cluster about the ranks whose results a successful copy has included. view
// must predate the copy.
func (f *fetcher) sendReceipts(ctx context.Context, view *wire.JobView, o client.CopyOptions, result filecopy.Result) {
	if result.Unread > 0 || result.Kept > 0 { // an outdated local file may resemble the skipped one
		return
	}
	if isClearlyPartial(view, result) && !f.saved {
		return
	}
	sources, _ := storedNames(&view.Job, o)
	copied := copiedFiles{to: result.Path, followsLinks: o.FollowLinks, used: map[string]bool{}}
	for _, source := range sources {
		copied.sources = append(copied.sources, path.Clean(source))
	}
	q := files.Query{Path: ".", Saved: f.saved, Only: view.Job.Results, Receipts: true}
	listing := ctx
	if slices.ContainsFunc(stored.Ranks(view), f.isAway) {
		var cancel context.CancelFunc
		listing, cancel = context.WithTimeout(ctx, finalPatience)
		defer cancel()
	} else if slices.Contains(copied.sources, ".") {
		q.Only = nil
	}
	if list, err := files.OfJob(listing, f.owner, view, q); err == nil {
		files.OutboxOf(f.Config).Send(ctx, f.owner, list.Receipts(o.Submitter, copied.claim))
	}
}

// isClearlyPartial reports whether a copy is smaller than the results. That saves their listing,
// which can require another transfer job.
func isClearlyPartial(view *wire.JobView, result filecopy.Result) bool {
	job := &view.Job
	if job.Hosts > 1 || job.KeptBy != "" { // the ranks can share paths, and a hold can delete files
		return false
	}
	return job.Work != nil && job.Work.Sizes != nil && result.Bytes < job.Work.Sizes.Bytes
}

func (f *fetcher) isAway(rank wire.Job) bool {
	_, away := f.away.Load(stored.Host(&rank))
	return away
}

// copiedFiles finds the local files that a copy has written.
type copiedFiles struct {
	sources      []string // clean paths or patterns, relative to the job's directory
	to           string   // filecopy.Result.Path
	followsLinks bool
	used         map[string]bool // the local paths that claim has returned true for
}

// claim reports whether the copy has included a result. Each local file counts for only one result,
// because different results can have the same name, size and time.
func (c *copiedFiles) claim(f files.File) bool {
	for _, local := range c.destinations(f.Path) {
		if info, err := os.Lstat(local); err == nil && !c.used[local] && c.resembles(info, f) {
			c.used[local] = true
			return true
		}
	}
	return false
}

// destinations returns the local paths to which the sources can have copied a result. A source
// becomes either the destination itself, or one of its entries.
func (c *copiedFiles) destinations(name string) (paths []string) {
	for top := name; ; top = path.Dir(top) {
		if slices.ContainsFunc(c.sources, func(source string) bool { return filecopy.Selects(source, top) }) {
			below := name
			if top != "." {
				below = strings.TrimPrefix(name, top)
			}
			below = filepath.FromSlash(below)
			paths = append(paths, filepath.Join(c.to, below), filepath.Join(c.to, path.Base(top), below))
		}
		if top == "." {
			return paths
		}
	}
}

// coarseTime is the resolution of modification times on FAT, the coarsest common file system.
const coarseTime = 2 * time.Second

// resembles reports whether a local file is the listed version of a result, which can have changed
// since the copy.
func (c *copiedFiles) resembles(info fs.FileInfo, f files.File) bool {
	if f.Target != "" {
		return c.followsLinks || info.Mode().Type() == fs.ModeSymlink
	}
	resolution := time.Microsecond
	if info.ModTime().Nanosecond()%int(10*time.Millisecond) == 0 { // exFAT stores hundredths
		resolution = coarseTime
	}
	return info.Mode().IsRegular() && info.Size() == f.Bytes && info.ModTime().Sub(f.Modified).Abs() < resolution
}
