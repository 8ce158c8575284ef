package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/resultlist"
	"rcd/internal/files/bundle/unpack"
	"rcd/internal/net/progress"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

func (s *server) fetchedRoutes() []route {
	return []route{{
		pattern: "POST /v1/jobs/{id}/results/fetched", role: model.RoleClient, write: change(s.resultsFetched), unlogged: true,
		summary: "Report that you have downloaded the results of your finished job, so that they can be deleted automatically. " +
			"The format of the digests is internal to rc.",
		request: wire.FetchedRequest{}, optional: true, codes: ownedCodes(),
	}, {
		pattern: "POST /v1/results/fetched", role: model.RoleClient, write: change(s.pageFetched), unlogged: true, large: true,
		summary: "Report the downloads of up to 1,000 of your finished jobs. A refused receipt does not affect the others. " +
			"The format of the digests is internal to rc.",
		request: wire.FetchedPage{}, response: wire.FetchedPageResult{},
	}}
}

// resultsFetched handles a receipt for one job's results.
func (s *server) resultsFetched(ctx context.Context, c *call, in wire.FetchedRequest) (any, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	job, err := v.exactJob(c.target)
	if err != nil {
		return nil, err
	}
	c.index = v.Index()
	unrecorded, err := s.recordReceipt(ctx, v, c, job, in)
	if err != nil {
		return nil, err
	}
	return nil, s.sendReceipts(ctx, unrecorded)
}

// pageFetched handles the receipts for several jobs. Any error that a retry may fix fails the whole
// request, so that the client keeps the receipts.
func (s *server) pageFetched(ctx context.Context, c *call, in wire.FetchedPage) (any, error) {
	if len(in.Receipts) > wire.MaxFetchedPage {
		return nil, badRequest("the request has %d receipts; send at most %d at once", len(in.Receipts), wire.MaxFetchedPage)
	}
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	c.index = v.Index()
	unrecorded := make([][]hostReceipt, len(in.Receipts))
	errs, err := s.receiptPages.proposeEach(ctx, len(in.Receipts), func(i int) error {
		r := in.Receipts[i]
		job, err := v.jobOfPage(r.Job)
		if err != nil {
			return err
		}
		if !wireTime(job.SubmittedAtMS).Equal(r.SubmittedAt) {
			return refuse(wire.CodeNotFound, "the receipt is for another job with the ID %s", job.ID()).with(steps.ListJobs)
		}
		unrecorded[i], err = s.recordReceipt(ctx, v, &call{who: c.who}, job, r.Request)
		return err
	})
	if err != nil {
		return nil, err
	}
	out := wire.FetchedPageResult{Refused: map[string]wire.Error{}}
	for i, err := range errs {
		if refused := refusalOfJob(err); refused != nil {
			out.Refused[in.Receipts[i].Job] = *refused
		} else if err != nil {
			return nil, err
		}
	}
	return out, s.sendReceipts(ctx, slices.Concat(unrecorded...))
}

// hostReceipt is a receipt that its host will not learn from the lease table.
type hostReceipt struct {
	job   *model.Job // with the host of the directory
	order wire.FetchedOrder
}

// recordReceipt records a complete download in the lease table, from which the leader informs the
// host. In all other cases, it returns the receipts for sendReceipts.
func (s *server) recordReceipt(ctx context.Context, v *view, c *call, job *model.Job, in wire.FetchedRequest) (unrecorded []hostReceipt, _ error) {
	if by := submitterOf(c.who, in.Submitter); !job.OwnedBy(c.who.Scope, by) {
		return nil, refuse(string(command.NotJobOwner), "job %s belongs to %s, and only its owner can report its results as fetched%s",
			job.ID(), job.Submitter, fsm.OwnerAdvice(job, c.who.Scope, by)).with(steps.ShowSelf, steps.ListOwnJobs)
	}
	ranks := v.Ranks(job)
	if in.Download != "" { // it describes one rank, and another may have run on the same host earlier
		ranks = []*model.Job{job}
	}
	for _, rank := range ranks {
		there := *rank
		there.Host = rank.WorkState().Run.Host
		digest := cmp.Or(in.Hosts[there.Host], in.Stored)
		if !rank.State.Terminal() || there.Host == "" || digest == "" {
			continue
		}
		if in.Download != "" && rank.Work != nil && v.FeatureLevel() >= command.LevelReceipts {
			record := &command.ResultsFetched{Job: rank.Number, Download: in.Download, Digest: digest}
			if _, err := s.proposeBoth(ctx, c, command.Request{}, command.Request{}, record); err != nil {
				return nil, err
			}
			if err := s.markStoredIfFetched(ctx, rank.Number); err != nil {
				return nil, err
			}
			continue
		}
		if agent := v.Agent(there.Host); agent == nil || agent.Silent {
			continue
		}
		order := wire.FetchedOrder{Directory: rank.DirectoryNumber(there.Host), Owner: job.OwnerKey(), Digest: digest}
		unrecorded = append(unrecorded, hostReceipt{&there, order})
	}
	return unrecorded, nil
}

// receiptStreams limits a request's concurrent streams to one host, which each user has a share of.
const receiptStreams = 8

// sendReceipts tries once to pass each receipt to its host. It fails only if leadership was lost.
func (s *server) sendReceipts(ctx context.Context, receipts []hostReceipt) error {
	streams := map[string]chan struct{}{}
	for _, r := range receipts {
		if streams[r.job.Host] == nil {
			streams[r.job.Host] = make(chan struct{}, receiptStreams)
		}
	}
	// A host that does not respond must delay the request only once, not for each receipt.
	ctx, cancel := progress.WithTimeout(ctx, hostTimeout)
	defer cancel()
	errs := make([]error, len(receipts))
	var requests sync.WaitGroup
	for i, r := range receipts {
		requests.Go(func() {
			streams[r.job.Host] <- struct{}{}
			defer func() { <-streams[r.job.Host] }()
			_, errs[i] = s.frameOfHost(ctx, r.job, wire.StreamOpen{Job: r.job.ID(), Fetched: &r.order})
			if errors.Is(errs[i], io.EOF) { // the host's response
				progress.Report(ctx)
			}
		})
	}
	requests.Wait()
	return ifNotLeader(errs)
}

// ifNotLeader returns the first error that requires repeating a request on the new leader, or nil.
func ifNotLeader(errs []error) error {
	for _, err := range errs {
		if errors.Is(err, raftnode.ErrNotLeader) {
			return err
		}
	}
	return nil
}

// markStoredIfFetched marks a job's stored final results as fetched if they match its receipt. They
// can differ, because the job's directory can change between the download and the upload. Call it
// after recording either of these.
func (s *server) markStoredIfFetched(ctx context.Context, number uint64) error {
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true}) // the leader has applied its own proposal
	if err != nil {
		return err
	}
	job := v.Job(number)
	if job == nil || !s.storedMatchesReceipt(ctx, job) {
		return nil
	}
	w := job.Work
	mark := &command.ResultsFetched{Job: number, Download: model.DownloadStored, Digest: w.Receipt.Digest, Bundle: w.Stored.Bundle.ID}
	_, err = s.proposeBoth(ctx, &call{}, command.Request{}, command.Request{}, mark)
	return err
}

// maxComparisons limits the stored results that are compared with receipts at once. Each holds a
// decoded file list of several megabytes, and a page has up to 1,000 receipts.
const maxComparisons = 32

// storedMatchesReceipt reports whether a job has unmarked final results on the controllers that its
// receipt describes, with or without the files outside --results. Unreadable results never match.
func (s *server) storedMatchesReceipt(ctx context.Context, job *model.Job) bool {
	w := job.WorkState()
	if w.Receipt == (model.Receipt{}) || !w.Current() || w.Stored.Bundle == nil || w.Stored.Fetched {
		return false
	}
	select {
	case s.comparisons <- struct{}{}:
		defer func() { <-s.comparisons }()
	case <-ctx.Done():
		return false
	}
	parts := []*model.Bundle{w.Stored.Bundle}
	if w.RestCurrent() && w.Rest.Bundle != nil {
		parts = append(parts, w.Rest.Bundle)
	}
	var digest resultlist.Digest
	for _, part := range parts {
		if err := s.addToDigest(ctx, &digest, job.OwnerKey(), part.ID); err != nil {
			return false
		}
		if digest.String() == w.Receipt.Digest {
			return true
		}
	}
	return false
}

// addToDigest adds the files and links of a stored bundle to digest.
func (s *server) addToDigest(ctx context.Context, digest *resultlist.Digest, owner, bundleID string) error {
	id, err := bundle.ParseSum(bundleID)
	if err != nil {
		return err
	}
	object, err := s.backend.BundleObject(ctx, owner, id, id)
	if err != nil {
		return err
	}
	manifest, err := bundle.DecodeManifest(object)
	if err != nil {
		return err
	}
	open := func(ctx context.Context, ref bundle.Ref) (io.ReadCloser, error) {
		list, err := s.backend.BundleObject(ctx, owner, id, ref.Sum)
		return io.NopCloser(bytes.NewReader(list)), err
	}
	for e, err := range unpack.Locate(ctx, []unpack.Part{{Manifest: manifest, Source: open}}) {
		if err != nil {
			return err
		}
		if e.Type != bundle.Dir {
			*digest = digest.With(string(e.Path), e.Size, e.Modified)
		}
	}
	return nil
}
