package files

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"rcd/wire"
)

// This file downloads small results in pages. pull.go downloads the others with transfer jobs.

const (
	// maxPagedBytes is the most that pages carry for one job. For more, a transfer job is worth its
	// round trips, because it streams, compresses, and resumes within a file.
	maxPagedBytes = wire.MaxPageBytes / 2
	// pageBytes limits a page that has several jobs. Each page waits for a round trip, so with half
	// this size, 40 MB took a tenth longer at 60 ms. Larger pages were no faster.
	pageBytes = 4 << 20

	// A request may have maxRequest bytes, of which each name takes nameOverhead besides its path.
	// That satisfies both wire.MaxBody and wire.MaxPageNames.
	maxRequest   = wire.MaxBody / 2
	nameOverhead = maxRequest / wire.MaxPageNames
)

// share is the part of a download that concerns one job or rank.
type share struct {
	query wire.ResultsQuery
	files []int // indexes in the wanted files
	load
}

// load is the estimated size of a request and of its response, in bytes.
type load struct{ request, response int64 }

func (l load) plus(other load) load {
	return load{l.request + other.request, l.response + other.response}
}

// Download reads those of the wanted regular files that need no transfer job, and calls deliver with
// the index and the contents of each. The caller can Pull the others. The files must come from one
// List. deliver is called concurrently, and must not change data. An error from it ends the download.
func Download(ctx context.Context, wanted []File, deliver func(i int, data []byte) error) error {
	if len(wanted) == 0 || wanted[0].reader == nil {
		return nil
	}
	r := wanted[0].reader
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(wire.MaxUserPages)
	for _, page := range paginate(r.sharesOf(wanted)) {
		requests.Go(func() error { return r.download(ctx, page, wanted, deliver) })
	}
	return requests.Wait()
}

// sharesOf groups the files by job, with a query for the contents that have not arrived yet. If those
// are too large for a page, the job's query is empty.
func (r *reader) sharesOf(wanted []File) (shares []*share) {
	type jobObject struct {
		job string
		wire.BundleObject
	}
	byJob, requested := map[string]*share{}, map[jobObject]bool{}
	for i, f := range wanted {
		id := f.JobID
		if f.stored == nil {
			id = f.rank.ID
		}
		known := r.job(id)
		if f.stored == nil && (known.host == nil || len(known.host.Listing) == 0) {
			continue // a transfer job has listed it
		}
		s := byJob[id]
		if s == nil {
			s = &share{query: wire.ResultsQuery{Job: id}}
			byJob[id], shares = s, append(shares, s)
		}
		if f.Bytes < 0 || f.Bytes > maxPagedBytes {
			s.response += maxPagedBytes + 1
			continue
		}
		s.files = append(s.files, i)
		if f.stored != nil {
			for _, e := range f.stored.Extents(f.Path) {
				object := wire.BundleObject{Bundle: e.Bundle, Sum: e.Object.Sum.String()}
				if r.objects[object.Sum] == nil && !requested[jobObject{id, object}] {
					requested[jobObject{id, object}] = true
					s.query.Objects = append(s.query.Objects, object)
					s.load = s.plus(load{2 * nameOverhead, e.Object.Size})
				}
			}
		} else if _, arrived := known.files[f.Path]; !arrived {
			s.query.Files = append(s.query.Files, wire.ListedFile{Path: []byte(f.Path), Size: f.Bytes, Modified: f.Modified.UnixNano()})
			s.load = s.plus(load{nameOverhead + 2*int64(len(f.Path)), f.Bytes})
		}
	}
	for _, s := range shares {
		if s.request > maxRequest || s.response > maxPagedBytes {
			s.query.Files, s.query.Objects, s.load = nil, nil, load{}
		}
	}
	return shares
}

func paginate(shares []*share) (pages [][]*share) {
	for len(shares) > 0 {
		n, total := 1, shares[0].load
		for ; n < min(len(shares), wire.MaxPageJobs); n++ {
			if total = total.plus(shares[n].load); total.request > maxRequest || total.response > pageBytes {
				break
			}
		}
		pages, shares = append(pages, shares[:n]), shares[n:]
	}
	return pages
}

// download requests one page, unless everything has arrived with the listings, and delivers its files.
func (r *reader) download(ctx context.Context, page []*share, wanted []File, deliver func(int, []byte) error) (err error) {
	var queries []wire.ResultsQuery
	for _, s := range page {
		if s.request > 0 {
			queries = append(queries, s.query)
		}
	}
	var answers map[string]*wire.JobResults
	if len(queries) > 0 {
		if answers, err = r.readPage(ctx, queries); err != nil {
			return err
		}
	}
	for _, s := range page {
		files, objects := []map[string][]byte{r.job(s.query.Job).files}, []map[string][]byte{r.objects}
		if answer := answers[s.query.Job]; answer != nil {
			files, objects = append(files, contentsByPath(answer)), append(objects, answer.Objects)
		}
		for _, i := range s.files {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if data, found := wanted[i].contentsIn(files, objects); found {
				if err := deliver(i, data); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// contentsIn returns the file's contents if they are among the files from its host, or the objects from
// the controllers, and have the listed size.
func (f *File) contentsIn(files, objects []map[string][]byte) (data []byte, found bool) {
	if f.stored == nil {
		data, found = lookUp(files, f.Path)
		return data, found && int64(len(data)) == f.Bytes
	}
	var pieces [][]byte
	for _, e := range f.stored.Extents(f.Path) {
		object, _ := lookUp(objects, e.Object.Sum.String())
		if int64(len(object)) != e.Object.Size {
			return nil, false
		}
		pieces = append(pieces, object[e.From:e.Until])
	}
	data = slices.Concat(pieces...)
	return data, int64(len(data)) == f.Bytes
}

func lookUp(maps []map[string][]byte, key string) ([]byte, bool) {
	for _, m := range maps {
		if data, found := m[key]; found {
			return data, true
		}
	}
	return nil, false
}
