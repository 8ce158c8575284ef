package files

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"rcd/client"
	"rcd/cmd/rc/internal/stored"
	"rcd/filecopy"
	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/wire"
)

// This file prefetches, in pages, the answers that the rest of the package requests one job at a time.
// Pages are only a cache: anything that they lack is requested for that job alone, and that request
// reports any error.

// maxPrefetched is how many bytes a reader may hold before it stops asking for the contents of small
// files along with the listings. Download requests the remaining files.
const maxPrefetched = 64 << 20

// reader is a client that answers from the pages that it has read. It is safe for concurrent use,
// except while it prefetches.
type reader struct {
	*client.Client
	fetchID    string
	small      bool       // Query.Contents
	hostsFirst bool       // Query.hostsFirst
	transfers  *Transfers // Query.Transfers

	mu      sync.Mutex // guards the next three fields during a prefetch
	jobs    map[string]*prefetched
	objects map[string][]byte // verified objects of stored results, by their sum
	held    int               // bytes of contents and objects

	askHosts sync.Once
	hosts    []wire.Host
	hostsErr error

	volumes volumeListings
}

// prefetched holds the answers from pages for one job or rank.
type prefetched struct {
	view   *wire.JobView
	host   *wire.HostFiles // nil until the host is asked; its Files are moved to files
	files  map[string][]byte
	layers map[wire.StoredVersion]*model.Layer // has a key for each version that was asked for
}

func newReader(c *client.Client, q Query) *reader {
	return &reader{
		Client: c, fetchID: cmp.Or(q.FetchID, client.NewRequestID()), small: q.Contents,
		hostsFirst: q.hostsFirst, transfers: q.Transfers,
		jobs: map[string]*prefetched{}, objects: map[string][]byte{},
	}
}

// job returns what is known about a job, which may be nothing.
func (r *reader) job(id string) prefetched {
	if p := r.jobs[id]; p != nil {
		return *p
	}
	return prefetched{}
}

// Views returns the views of the jobs with these exact IDs, in order. Of q, only FetchID applies.
func Views(ctx context.Context, c *client.Client, ids []string, q Query) ([]*wire.JobView, error) {
	r, queries := newReader(c, q), make([]wire.ResultsQuery, len(ids))
	for i, id := range ids {
		queries[i] = wire.ResultsQuery{Job: id, View: true}
	}
	if err := r.prefetch(ctx, queries); err != nil {
		return nil, err
	}
	views := make([]*wire.JobView, len(ids))
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(parallel)
	for i, id := range ids {
		requests.Go(func() (err error) {
			views[i], err = r.JobView(ctx, id)
			return err
		})
	}
	return views, requests.Wait()
}

// prefetchMembers reads what listing an array's members will need, and returns the views that have
// arrived. To save a round trip, it asks for the most likely source along with each view.
func (r *reader) prefetchMembers(ctx context.Context, members []wire.ArrayMember, q Query) (views []*wire.JobView, err error) {
	queries := make([]wire.ResultsQuery, len(members))
	for i, m := range members {
		queries[i] = wire.ResultsQuery{Job: m.JobID, View: true}
		switch {
		case m.Work == nil, q.Path != ".": // the path may be in a volume
		case q.Saved && m.Work.Saved != nil:
			queries[i].Stored = wire.StoredSaved
		case q.Saved, m.FinishedAt == nil:
		case m.Work.StoredVersion() != nil:
			queries[i].Stored = wire.StoredAll
		default:
			queries[i].List = true
		}
	}
	if err := r.prefetch(ctx, queries); err != nil {
		return nil, err
	}
	for _, m := range members {
		if view := r.job(m.JobID).view; view != nil {
			views = append(views, view)
		}
	}
	return views, r.prefetchJobs(ctx, views, q)
}

// prefetchJobs reads what listing these jobs will need. It takes several rounds only if an answer
// leads to another source, as when a host has deleted results that the controllers store.
func (r *reader) prefetchJobs(ctx context.Context, views []*wire.JobView, q Query) error {
	for {
		var queries []wire.ResultsQuery
		for _, view := range views {
			queries = append(queries, r.nextQueries(view, q)...)
		}
		if len(queries) == 0 {
			return nil
		}
		if err := r.prefetch(ctx, queries); err != nil {
			return err
		}
	}
}

// nextQueries returns what ofJob will ask about a job and its ranks, except what a page was already
// asked for.
func (r *reader) nextQueries(view *wire.JobView, q Query) (queries []wire.ResultsQuery) {
	job := &view.Job
	if _, inVolume := job.Volumes.At(q.Path); inVolume || job.Work == nil || checkJob(job) != nil {
		return nil
	}
	queryOf := func(id string) *wire.ResultsQuery {
		at := slices.IndexFunc(queries, func(query wire.ResultsQuery) bool { return query.Job == id })
		if at < 0 {
			at, queries = len(queries), append(queries, wire.ResultsQuery{Job: id})
		}
		return &queries[at]
	}
	askControllers := func(id string, version wire.StoredVersion) {
		if _, asked := r.job(id).layers[version]; !asked {
			queryOf(id).Stored = version
		}
	}
	if q.Saved {
		if job.Work.Saved != nil {
			askControllers(job.ID, wire.StoredSaved)
		}
		return queries
	}
	prefersStored := !r.hostsFirst && stored.SourceOf(job, scopeOf(job, q.Path, q.Only)) == stored.ControllersFirst
	if prefersStored {
		askControllers(job.ID, wire.StoredAll)
	}
	if prefersStored && !q.Deleted {
		return queries
	}
	for _, rank := range stored.Ranks(view) {
		host := r.job(rank.ID).host
		if host == nil && client.Terminal(&rank) {
			queryOf(rank.ID).List = true
		}
		switch {
		case prefersStored, rank.Work.StoredVersion() == nil:
		case host != nil && whyUnlisted(host) != nil:
			askControllers(rank.ID, wire.StoredAll)
		case !r.hostsFirst && hasOnlyRestOnHost(&rank):
			askControllers(job.ID, wire.StoredNamed)
		}
	}
	return queries
}

// prefetch sends the queries in pages and keeps the answers. If an answer does not fit in its page,
// the query is sent again in a shorter one.
func (r *reader) prefetch(ctx context.Context, queries []wire.ResultsQuery) error {
	for size := wire.MaxPageJobs; len(queries) > 0 && size > 0; {
		var again []wire.ResultsQuery
		requests, ctx := errgroup.WithContext(ctx)
		requests.SetLimit(wire.MaxUserPages)
		for page := range slices.Chunk(queries, size) {
			requests.Go(func() error {
				r.mu.Lock()
				for i := range page {
					page[i].Small = r.small && r.held < maxPrefetched
				}
				r.mu.Unlock()
				answers, err := r.readPage(ctx, page)
				r.mu.Lock()
				defer r.mu.Unlock()
				for _, query := range page {
					answer := cmp.Or(answers[query.Job], &wire.JobResults{})
					r.keep(query, answer)
					if answer.Full {
						again = append(again, query)
					}
				}
				return err
			})
		}
		if err := requests.Wait(); err != nil {
			return err
		}
		size = min(size, len(queries)) / 2
		queries = again
	}
	return nil
}

// readPage returns an error only if requests for single jobs would fail too. After any other
// failure, it returns no answers.
func (r *reader) readPage(ctx context.Context, queries []wire.ResultsQuery) (map[string]*wire.JobResults, error) {
	answers, err := r.ReadResults(ctx, wire.ResultsPageRequest{Fetch: r.fetchID, Jobs: queries})
	if err != nil && (errors.Is(err, client.ErrUnreachable) || ctx.Err() != nil) {
		return nil, err
	}
	for _, answer := range answers {
		for sum, object := range answer.Objects {
			if bundle.SumOf(object).String() != sum {
				delete(answer.Objects, sum)
			}
		}
	}
	return answers, nil
}

// keep records that query was sent, and its answer. The caller must hold r.mu.
func (r *reader) keep(query wire.ResultsQuery, answer *wire.JobResults) {
	p := r.jobs[query.Job]
	if p == nil {
		p = &prefetched{layers: map[wire.StoredVersion]*model.Layer{}}
		r.jobs[query.Job] = p
	}
	if view := new(wire.JobView); json.Unmarshal(answer.View, view) == nil && view.Job.ID == query.Job {
		p.view = view
	}
	if query.List {
		p.host, p.files = cmp.Or(answer.Host, &wire.HostFiles{}), contentsByPath(answer)
		p.host.Files = nil
		for _, data := range p.files {
			r.held += len(data)
		}
	}
	if query.Stored != "" {
		p.layers[query.Stored] = answer.Layer
	}
	for sum, object := range answer.Objects {
		r.objects[sum] = object
		r.held += len(object)
	}
}

func contentsByPath(answer *wire.JobResults) map[string][]byte {
	if answer.Host == nil {
		return nil
	}
	files := make(map[string][]byte, len(answer.Host.Files))
	for _, f := range answer.Host.Files {
		files[string(f.Path)] = f.Data
	}
	return files
}

// deletedError is a host's explanation of filecopy.ErrDeleted.
type deletedError string

func (e deletedError) Error() string { return string(e) }
func (deletedError) Unwrap() []error { return []error{filecopy.ErrDeleted, filecopy.ErrNotFound} }

// whyUnlisted returns the error with which a transfer job would fail to list a rank, or nil if the
// page reports none.
func whyUnlisted(host *wire.HostFiles) error {
	switch {
	case host.Deleted != "":
		return deletedError(host.Deleted)
	case host.Refused != nil && host.Refused.Code == codeHostSilent:
		return &client.APIError{Status: http.StatusConflict, Code: codeHostSilent, Message: host.Refused.Message, Steps: host.Refused.Steps}
	}
	return nil
}

// JobView and the methods below override those of the client to use prefetched answers.
func (r *reader) JobView(ctx context.Context, id string) (*wire.JobView, error) {
	if view := r.job(id).view; view != nil {
		return view, nil
	}
	return r.Client.JobView(ctx, id)
}

func (r *reader) StoredResults(ctx context.Context, id string) (model.Layer, error) {
	return r.layer(ctx, id, wire.StoredNamed, r.Client.StoredResults)
}

func (r *reader) AllStoredResults(ctx context.Context, id string) (model.Layer, error) {
	return r.layer(ctx, id, wire.StoredAll, r.Client.AllStoredResults)
}

func (r *reader) SavedResults(ctx context.Context, id string) (model.Layer, error) {
	return r.layer(ctx, id, wire.StoredSaved, r.Client.SavedResults)
}

func (r *reader) layer(ctx context.Context, id string, version wire.StoredVersion, request func(context.Context, string) (model.Layer, error)) (model.Layer, error) {
	if layer := r.job(id).layers[version]; layer != nil {
		return *layer, nil
	}
	return request(ctx, id)
}

func (r *reader) ResultsObject(ctx context.Context, id string, part model.LayerPart, sum string) ([]byte, error) {
	if object, found := r.objects[sum]; found {
		return object, nil
	}
	return r.Client.ResultsObject(ctx, id, part, sum)
}

// Hosts caches its first result, because it is called for every member on an absent host.
func (r *reader) Hosts(ctx context.Context) ([]wire.Host, error) {
	r.askHosts.Do(func() { r.hosts, r.hostsErr = r.Client.Hosts(ctx) })
	return r.hosts, r.hostsErr
}
