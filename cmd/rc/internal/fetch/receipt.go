package fetch

import (
	"context"
	"path"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/staging"
)

// sendReceipts tells the cluster about each finished job whose results are now all on this machine,
// even if the fetch failed for other array members.
func (t *transfer) sendReceipts(ctx context.Context) {
	if t.fromRecord {
		return
	}
	var local []string
	localCopy := t.localCopies()
	receipts := t.listing.Receipts(t.Submitter, func(f files.File) bool {
		at := localCopy(f)
		if at != "" {
			local = append(local, t.to.Absolute(at))
		}
		return at != ""
	})
	files.OutboxOf(t.cluster.Config).Send(ctx, t.owner, receipts, local)
}

// localCopies returns a function that returns the local path with the final contents of a listed
// file, or "". An earlier fetch may have downloaded a file that this one did not request.
func (t *transfer) localCopies() func(files.File) string {
	type key struct{ job, path string }
	requested := map[key]*result{}
	for _, r := range t.results {
		requested[key{r.JobID, r.Path}] = r
	}
	return func(f files.File) string {
		r, wasRequested := requested[key{f.JobID, f.Path}]
		if !wasRequested {
			r = &result{File: f, name: f.Path}
			if t.isArray() {
				r.name = path.Join(f.JobID, f.Path)
			}
			if staging.Refusal(f.Path) == "" {
				r.state, r.at = t.locateCopy(r, t.trusts)
			}
		}
		isLocal := r.state == fetchplan.Present || r.state == fetchplan.Aside
		// Another rank may have replaced the version that the caller asks about.
		sameVersion := r.Bytes == f.Bytes && r.Modified.Equal(f.Modified)
		if !isLocal || !sameVersion || !t.hasEnded(r) {
			return ""
		}
		return r.at
	}
}
