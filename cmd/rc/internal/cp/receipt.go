package cp

import (
	"context"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/stored"
	"rcd/filecopy"
	"rcd/internal/files/filename"
	"rcd/wire"
)

// A copy counts as a fetch if it includes all of a finished job's results. This file compares the
// files that a copy has delivered with the list of the results, which a host sends along with them.

// Downloads tracks what one command has written to this machine, because a later source can
// overwrite the files of an earlier one. The zero value is ready for concurrent use.
type Downloads struct {
	mu      sync.Mutex               // guards the fields below
	byLocal map[string]deliveredFile // the last file that was delivered to each local path
	copies  []finishedCopy
}

// deliveredFile identifies one version of a job's file or link.
type deliveredFile struct {
	job            string
	path           string // see filecopy.Arrival.Path
	isLink         bool
	size, modified int64 // 0 for a link
}

// finishedCopy is a successful copy from a finished job.
type finishedCopy struct {
	results      *files.List
	submitter    string
	sources      []string // clean paths or patterns, relative to the job's directory
	followsLinks bool
	keptAny      bool // the copy has skipped a file to keep a local one
}

// recorder returns the filecopy.Options.Delivered for a copy from a job. d may be nil.
func (d *Downloads) recorder(job string) func(string, filecopy.Arrival) {
	if d == nil {
		return nil
	}
	return func(local string, a filecopy.Arrival) {
		file := deliveredFile{job: job, path: a.Path, isLink: a.Target != ""}
		if !file.isLink {
			file.size, file.modified = a.Size, a.Modified.UnixNano()
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.byLocal == nil {
			d.byLocal = map[string]deliveredFile{}
		}
		d.byLocal[local] = file
	}
}

// mayCompleteFetch reports whether a copy writes files of a finished job's directory to this machine.
func mayCompleteFetch(job *wire.Job, o client.CopyOptions) bool {
	_, inside := storedNames(job, o)
	toDisk := o.Out == nil && o.Relay == nil
	return toDisk && inside && client.Terminal(job) && describe.HasDirectory(job) && !readsVolume(job, o)
}

// withListing makes a copy that may complete a fetch ask the rank's host for its list of results.
func (f *fetcher) withListing(rank *wire.Job, o client.CopyOptions) client.CopyOptions {
	if o.Verify {
		o.Results = func(listing []byte) { f.origins.Store(rank.ID, files.Origin{Listing: listing}) }
	}
	return o
}

// listResults prepares the receipts for a successful copy. view must predate the copy.
func (f *fetcher) listResults(ctx context.Context, view *wire.JobView, o client.CopyOptions, result filecopy.Result) {
	if f.Downloads == nil || result.Unread > 0 { // a link that was to be followed may be missing
		return
	}
	origins := map[string]files.Origin{}
	for _, rank := range stored.Ranks(view) {
		if from, read := f.origins.Load(rank.ID); read {
			origins[rank.ID] = from.(files.Origin)
			if origins[rank.ID].NeedsTransfer() && isClearlyPartial(&view.Job, result) {
				return
			}
		}
	}
	results, err := files.OfCopy(ctx, f.owner, view, origins)
	if err != nil {
		return // the job stays unfetched
	}
	copied := finishedCopy{results: results, submitter: o.Submitter, followsLinks: o.FollowLinks, keptAny: result.Kept > 0}
	sources, _ := storedNames(&view.Job, o)
	for _, source := range sources {
		copied.sources = append(copied.sources, path.Clean(source))
	}
	f.Downloads.mu.Lock()
	defer f.Downloads.mu.Unlock()
	f.Downloads.copies = append(f.Downloads.copies, copied)
}

// isClearlyPartial reports whether a copy is smaller than the results.
func isClearlyPartial(job *wire.Job, result filecopy.Result) bool {
	if job.Hosts > 1 || job.KeptBy != "" { // the ranks can share paths, and a hold can delete files
		return false
	}
	return job.Work != nil && job.Work.Sizes != nil && result.Bytes < job.Work.Sizes.Bytes
}

// SendReceipts tells the cluster about the jobs and ranks whose results are all among c.Downloads.
// Call it after the command's last copy has ended, even with an error.
func (c Copier) SendReceipts(ctx context.Context) {
	c.Downloads.verify()
	present := c.Downloads.present()
	var receipts []files.Receipt
	for _, copied := range c.Downloads.copies {
		has := func(f files.File) bool { return copied.claim(f, present) }
		receipts = append(receipts, copied.results.Receipts(copied.submitter, has)...)
	}
	files.OutboxOf(c.Config).Send(ctx, c.Client, receipts, slices.Collect(maps.Keys(c.Downloads.byLocal)))
}

// verify drops the files that are not on disk, such as those of a failed copy. It also drops files that
// share one name on a case-insensitive file system, because one has replaced the other. No copy may be
// running.
func (d *Downloads) verify() {
	found := map[string]fs.FileInfo{}
	spellings := map[string][]string{}
	for local := range d.byLocal {
		info, err := os.Lstat(local)
		if err != nil {
			delete(d.byLocal, local)
			continue
		}
		folded := filename.Fold(local)
		for _, other := range spellings[folded] {
			if os.SameFile(info, found[other]) {
				delete(d.byLocal, local)
				delete(d.byLocal, other)
			}
		}
		found[local], spellings[folded] = info, append(spellings[folded], local)
	}
}

// present returns the number of local files for each version. No copy may be running.
func (d *Downloads) present() map[deliveredFile]int {
	counts := map[deliveredFile]int{}
	for _, file := range d.byLocal {
		counts[file]++
	}
	return counts
}

// claim reports whether the copy has delivered a result, and then removes it from present. Each
// local file counts only once, because different results can have the same name, size and time.
func (c *finishedCopy) claim(f files.File, present map[deliveredFile]int) bool {
	want := deliveredFile{job: f.JobID, isLink: f.Target != ""}
	if !want.isLink {
		want.size, want.modified = f.Bytes, f.Modified.UnixNano()
	}
	for top := f.Path; ; top = path.Dir(top) {
		if slices.ContainsFunc(c.sources, func(source string) bool { return filecopy.Selects(source, top) }) {
			if want.isLink && !c.keptAny && (c.followsLinks || top == f.Path) { // the copy has its target instead
				return true
			}
			below := f.Path
			if top != "." {
				below = strings.TrimPrefix(f.Path[len(top):], "/")
			}
			// The path includes the source's name if that is a file, or one of several.
			for _, want.path = range []string{below, path.Join(path.Base(top), below)} {
				if present[want] > 0 {
					present[want]--
					return true
				}
			}
		}
		if top == "." {
			return false
		}
	}
}
