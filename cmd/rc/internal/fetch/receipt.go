package fetch

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/files"
	"rcd/internal/bundle/resultlist"
	"rcd/wire"
)

// A receipt tells a finished job's hosts which results were downloaded, so that they can evict its
// directory first. Each host compares the receipt with the directory, so a partial receipt has no
// effect.

const (
	// receiptTimeout limits how long an unresponsive cluster can delay a finished fetch.
	receiptTimeout = 2 * time.Second
	// parallelReceipts is the number of concurrent requests for an array.
	parallelReceipts = 8
)

// sendReceipts sends receipts if the fetch, which returned fetchErr, downloaded all listed files.
// It gives up silently at the first failure, because a host without a receipt merely keeps the
// directory longer.
func (t *transfer) sendReceipts(ctx context.Context, fetchErr error) {
	if t.fromRecord || !t.hasAllListedFiles(fetchErr) || t.leavesProjectBehind() {
		return
	}
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(parallelReceipts)
	for id, fetched := range t.filesOfFinishedJobs() {
		requests.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, receiptTimeout)
			defer cancel()
			return t.owner.ReportFetched(ctx, id, receiptFor(fetched))
		})
	}
	_ = requests.Wait()
}

// hasAllListedFiles reports whether every selected file is now on this machine.
func (t *transfer) hasAllListedFiles(fetchErr error) bool {
	if t.report.Postponed+t.report.Missing+t.report.Refused > 0 {
		return false
	}
	if fetchErr == nil {
		return true
	}
	// A member that cannot be listed, perhaps because it was fetched and evicted, does not affect the others.
	lacksMembers := t.members != nil && t.incomplete
	return lacksMembers && failure.Of(fetchErr).Code == "incomplete"
}

// filesOfFinishedJobs returns the files and links of the jobs that finished before they were listed.
func (t *transfer) filesOfFinishedJobs() map[string][]files.File {
	byJob := map[string][]files.File{}
	for _, r := range t.results {
		if f := r.File; !f.Mode.IsDir() && t.hasEnded(r) {
			byJob[f.JobID] = append(byJob[f.JobID], f)
		}
	}
	return byJob
}

// receiptFor builds the receipt for one job's files. Each host's digest covers the files from that
// host plus the files from the controllers.
func receiptFor(fetched []files.File) wire.FetchedRequest {
	var stored resultlist.Digest
	for _, f := range fetched {
		if f.Host == "" {
			stored = stored.With(f.Path, f.Bytes, f.Modified.UnixNano())
		}
	}
	byHost := map[string]resultlist.Digest{}
	for _, f := range fetched {
		if f.Host != "" {
			byHost[f.Host] = cmp.Or(byHost[f.Host], stored).With(f.Path, f.Bytes, f.Modified.UnixNano())
		}
	}
	receipt := wire.FetchedRequest{Stored: stored.String(), Hosts: map[string]string{}}
	for host, digest := range byHost {
		receipt.Hosts[host] = digest.String()
	}
	return receipt
}

// leavesProjectBehind reports whether the project of a job with --mirror still needs the job's
// directory, because the files went elsewhere or the requested paths exclude a deletion.
func (t *transfer) leavesProjectBehind() bool {
	if !t.origin.Mirror || t.isArray() {
		return false
	}
	if t.origin.Dir == "" {
		return true
	}
	excluded := func(name string) bool { return !files.Covers(t.scope, name) }
	return len(t.Paths) > 0 && slices.ContainsFunc(t.deleted, excluded)
}
