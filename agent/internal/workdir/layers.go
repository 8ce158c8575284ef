package workdir

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"

	"golang.org/x/sync/errgroup"

	"rcd/internal/bundle"
	"rcd/internal/bundle/pack"
	"rcd/internal/bundle/unpack"
	"rcd/internal/defect"
	"rcd/internal/room"
	"rcd/model"
	"rcd/wire"
)

// SourceError is an error about the results of one job, with which a directory is to be made.
type SourceError struct {
	Source string // as in model.Layer
	Err    error
}

func (e *SourceError) Error() string { return fmt.Sprintf("the results of %s: %v", e.Source, e.Err) }
func (e *SourceError) Unwrap() error { return e.Err }

// plan is what a new directory gets.
type plan struct {
	dirs    *Dirs
	job     Bundle
	layers  []unpack.Layer // that of the submit first, which may have no part
	sources []*source      // of all bundles
	room    *promise

	own      pathSet // the entries that own layers have written
	replaced uint32  // the files of the submit that other layers have hidden
}

func (p *plan) close() {
	if p.room != nil {
		p.room.release()
	}
	for _, s := range p.sources {
		s.close()
	}
}

// load gets the manifests of all layers.
func (p *plan) load(ctx context.Context, more wire.Layers) error {
	submit := unpack.Layer{Hidden: func(e bundle.Entry) {
		if e.Type != bundle.Dir {
			p.replaced++
		}
	}}
	edited := p.editedSince(ctx)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(fetchers)
	if p.job.ID != (bundle.Sum{}) {
		submit.Parts = make([]unpack.Part, 1)
		p.loadBundle(ctx, group, &submit.Parts[0], p.job.ID, p.job.Fetch)
	}
	p.layers = []unpack.Layer{submit}
	for _, l := range more.Layers {
		if l.Own && defect.Own || !l.Own && defect.From {
			l.Parts = nil
		}
		layer := unpack.Layer{Path: l.Path, Parts: make([]unpack.Part, len(l.Parts))}
		layer.Skip = edited
		if l.Own {
			layer.Written = func(e bundle.Entry) { p.own.add(e.Path) }
		}
		for i, part := range l.Parts {
			p.loadPart(ctx, group, &layer.Parts[i], l.Source, part)
		}
		p.layers = append(p.layers, layer)
	}
	if err := group.Wait(); err != nil || more.Members == "" {
		return err
	}
	// The job may have changed the list in an earlier attempt, so its own results come after it.
	at := 1 + len(slices.DeleteFunc(slices.Clone(more.Layers), func(l model.Layer) bool { return l.Own }))
	members, err := fileLayer(wire.MembersFile, more.Members)
	p.layers = slices.Insert(p.layers, at, members)
	return err
}

// loadPart sets a part of the results of a job in the background.
func (p *plan) loadPart(ctx context.Context, group *errgroup.Group, into *unpack.Part, sourceID string, part model.LayerPart) {
	named := func(err error) error {
		if err == nil {
			return nil
		}
		return &SourceError{Source: sourceID, Err: err}
	}
	if part.Directory != 0 {
		group.Go(func() error { return named(p.loadDirectory(ctx, into, part, named)) })
		return
	}
	id, err := bundle.ParseSum(part.Bundle)
	if err != nil {
		group.Go(func() error { return named(fmt.Errorf("%w: %w", bundle.ErrInvalid, err)) })
		return
	}
	p.loadBundle(ctx, group, into, id, func(ctx context.Context, sum bundle.Sum) ([]byte, error) {
		object, err := p.job.FetchResults(ctx, part, sum)
		return object, named(err)
	})
}

// loadBundle sets a part in the background.
func (p *plan) loadBundle(ctx context.Context, group *errgroup.Group, into *unpack.Part, id bundle.Sum, fetch fetchFunc) {
	s := &source{dirs: p.dirs, key: cacheKey(p.job.Cluster, p.job.Owner, id), fetchObject: fetch}
	p.sources = append(p.sources, s)
	group.Go(func() (err error) {
		into.Source = s.open
		into.Manifest, err = s.load(ctx)
		return err
	})
}

// loadDirectory sets a part to the results in the directory of another job of the owner. named wraps later errors.
func (p *plan) loadDirectory(ctx context.Context, into *unpack.Part, part model.LayerPart, named func(error) error) error {
	dir, err := p.dirs.find(Attempt{Cluster: p.job.Cluster, Number: part.Directory, Owner: p.job.Owner, Generation: p.job.Generation, Lease: part.Lease})
	if err != nil {
		return err
	}
	listing, _, err := p.dirs.listResults(ctx, dir, Selection{Paths: part.Results, Part: part.Part}, 0)
	if err != nil {
		return err
	}
	if !isDir(dir) { // a removal renames it first, and the listing has skipped what has vanished
		return ErrDeleted
	}
	manifest, open := listing.Unhashed()
	into.Manifest = manifest
	into.Source = func(ctx context.Context, ref bundle.Ref) (io.ReadCloser, error) {
		object, err := open(ctx, ref)
		return object, named(err)
	}
	return nil
}

// fileLayer returns a layer with one file.
func fileLayer(name, content string) (unpack.Layer, error) {
	entry := bundle.Entry{Path: []byte(path.Base(name)), Type: bundle.File, Mode: 0o644, Size: int64(len(content))}
	listing, err := pack.List(
		func(yield func(bundle.Entry, error) bool) { yield(entry, nil) },
		func(_ []bundle.Entry, offset int64, buf []byte) error { copy(buf, content[offset:]); return nil }, 0)
	if err != nil {
		return unpack.Layer{}, err
	}
	manifest, open := listing.Unhashed()
	return unpack.Layer{Path: path.Dir(name), Parts: []unpack.Part{{Manifest: manifest, Source: open}}}, nil
}

// reserve reserves space for the directory below root, and then fills the cache if that has room too.
func (p *plan) reserve(ctx context.Context, root string) error {
	need := room.Space{Bytes: 3 * room.Block, Files: 3} // for the directory, its origin and its baseline
	for _, l := range p.layers {
		size, entries, err := unpack.Size(ctx, l.Parts, room.Block)
		if err != nil {
			return err
		}
		need = need.Plus(room.Space{Bytes: size, Files: entries})
	}
	var err error
	if p.room, err = p.dirs.promise(ctx, root, need, p.job.Claim); err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(fetchers)
	for _, s := range p.sources {
		group.Go(func() error { return s.fill(ctx) })
	}
	return group.Wait()
}

// write writes the layers into an empty directory.
func (p *plan) write(ctx context.Context, dir string) error {
	options := unpack.Options{Owner: p.job.User, Progress: p.room.use}
	if submit := p.layers[0].Parts; len(p.layers) == 1 && len(submit) == 1 { // Tree also rejects entries that collide
		return unpack.Tree(ctx, submit[0].Manifest, submit[0].Source, dir, options)
	}
	return unpack.Layers(ctx, p.layers, dir, options)
}
