package workdir

import (
	"context"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"rcd/internal/defect"
	"rcd/internal/disk/room"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/pack"
	"rcd/internal/files/bundle/unpack"
	"rcd/model"
	"rcd/wire"
)

// SourceError is a failure to read an earlier job's results while building a directory.
type SourceError struct {
	Source string // the job that produced the results
	Part   model.LayerPart
	Err    error
}

func (e *SourceError) Error() string { return fmt.Sprintf("the results of %s: %v", e.Source, e.Err) }
func (e *SourceError) Unwrap() error { return e.Err }

// plan holds the layers, sources and disk reservation for a directory that is being built.
type plan struct {
	dirs    *Dirs
	job     Bundle
	layers  []unpack.Layer             // starts with the submitted files, even if there are none
	sources map[*unpack.Part]*source   // for parts that are stored as bundles
	from    map[string][][]unpack.Part // the parts of each layer, by model.Layer.From
	size    room.Space                 // the space that the directory needs
	room    *promise

	served   bool                     // some part is served by a host instead of the controllers
	remotes  map[*unpack.Part]*remote // for parts that other hosts serve
	stage    string                   // the staging directory
	progress wire.Fetch

	own       pathSet // entries restored from the job's own earlier results
	replaced  uint32  // number of submitted files overridden by results
	continued uint32  // how many of those lost no edit; see hasSourceOf
	hidden    error   // set if a volume would hide results

	mu    sync.Mutex // guards unpin during load
	unpin []func()   // releases the local directories being read
}

func (d *Dirs) newPlan(b Bundle, stage string) *plan {
	return &plan{dirs: d, job: b, stage: stage, sources: map[*unpack.Part]*source{}, from: map[string][][]unpack.Part{}, remotes: map[*unpack.Part]*remote{}}
}

func (p *plan) close() {
	for _, unpin := range p.unpin {
		unpin()
	}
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
	later := ctx // the index is built lazily, after the group's context is canceled
	index := sync.OnceValue(func() submitIndex { return indexOf(later, p.layers[0].Parts...) })
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(fetchers)
	if p.job.ID != (bundle.Sum{}) {
		submit.Parts = make([]unpack.Part, 1)
		p.loadBundle(ctx, group, &submit.Parts[0], model.LayerPart{}, p.job.ID, p.job.Fetch)
	}
	// The submitted files are the bottom layer, and results are written over them.
	p.layers = []unpack.Layer{submit}
	for _, l := range more.Layers {
		if (l.Own && defect.Own) || (!l.Own && defect.From) {
			l.Parts = nil
		}
		layer := unpack.Layer{Path: l.Path, Within: l.Only, Parts: make([]unpack.Part, len(l.Parts))}
		layer.Skip = func(e bundle.Entry) bool {
			if p.isSeeded(e) {
				return true
			}
			return e.Submitted != 0 && index().hasEdited(e)
		}
		layer.Written = func(e bundle.Entry) {
			p.noteHidden(l.Source, e)
			if l.Own {
				p.own.add(e.Path)
				if e.Type != bundle.Dir && index().hasSourceOf(e) {
					p.continued++
				}
			}
		}
		for i, part := range l.Parts {
			p.loadPart(ctx, group, &layer.Parts[i], l, part)
		}
		p.layers = append(p.layers, layer)
		p.from[l.From] = append(p.from[l.From], layer.Parts)
	}
	if err := group.Wait(); err != nil || more.Members == "" {
		return err
	}
	// Insert the members file below the job's own results, since an earlier attempt may have edited
	// it.
	at := 1 + len(slices.DeleteFunc(slices.Clone(more.Layers), func(l model.Layer) bool { return l.Own }))
	members, err := fileLayer(wire.MembersFile, more.Members)
	p.layers = slices.Insert(p.layers, at, members)
	return err
}

// loadPart starts loading one part of a job's results from another host, a local directory or the
// controllers. into is ready once group has finished.
func (p *plan) loadPart(ctx context.Context, group *errgroup.Group, into *unpack.Part, l model.Layer, part model.LayerPart) {
	named := func(err error) error {
		if err == nil {
			return nil
		}
		return &SourceError{Source: l.Source, Part: part, Err: err}
	}
	into.Attempt = part.Attempt
	if part.Host != "" {
		p.served = true
	}
	if part.Host != "" && part.Host != p.job.Host {
		r := &remote{read: wire.ServedRead{Part: part, Only: l.Only}, named: named}
		p.remotes[into] = r
		group.Go(func() error { return named(p.loadRemote(ctx, into, l, r)) })
		return
	}
	if part.Directory != 0 {
		group.Go(func() error { return named(p.loadDirectory(ctx, into, part, l.Only, named)) })
		return
	}
	id, err := bundle.ParseSum(part.Bundle)
	if err != nil {
		group.Go(func() error { return named(fmt.Errorf("%w: %w", bundle.ErrInvalid, err)) })
		return
	}
	p.loadBundle(ctx, group, into, part, id, func(ctx context.Context, sum bundle.Sum) ([]byte, error) {
		object, err := p.job.FetchResults(ctx, part, sum)
		return object, named(err)
	})
}

// loadBundle starts loading a bundle's manifest. into is ready once group has finished.
func (p *plan) loadBundle(ctx context.Context, group *errgroup.Group, into *unpack.Part, part model.LayerPart, id bundle.Sum, fetch fetchFunc) {
	s := &source{dirs: p.dirs, key: cacheKey(p.job.Cluster, p.job.Owner, id), fetchObject: fetch}
	if p.job.FetchElsewhere != nil {
		s.elsewhere = func(ctx context.Context, sum bundle.Sum) ([]byte, error) { return p.job.FetchElsewhere(ctx, part, sum) }
	}
	p.sources[into] = s
	group.Go(func() (err error) {
		into.Source = s.open
		into.Manifest, err = s.load(ctx)
		return err
	})
}

// loadDirectory loads a part from one of the owner's directories on this host, and pins that
// directory. named wraps errors from later reads.
func (p *plan) loadDirectory(ctx context.Context, into *unpack.Part, part model.LayerPart, only []string, named func(error) error) error {
	o, err := p.dirs.listPart(ctx, Attempt{Cluster: p.job.Cluster, Owner: p.job.Owner, Generation: p.job.Generation}, part, only)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unpin = append(p.unpin, p.dirs.pin(o.dir))
	into.Manifest = o.Manifest
	into.Source = func(ctx context.Context, ref bundle.Ref) (io.ReadCloser, error) {
		object, err := o.Source(ctx, ref)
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

// reserve reserves space for the directory, and then fills the cache if that has room too.
func (p *plan) reserve(ctx context.Context, dir string, now origin) error {
	root := filepath.Dir(dir)
	if err := p.dirs.relieveNow(ctx, root); err != nil {
		return err
	}
	if err := p.dirs.checkPause(ctx, root, p.job.Job); err != nil {
		return err
	}
	if err := p.cleanStage(); err != nil {
		return err
	}
	need, err := p.measure(ctx)
	if err != nil {
		return err
	}
	p.size = need
	// If space allows, retain the outdated directory in case the source host is lost during the
	// fetch.
	if disk, err := p.dirs.disk(root); err != nil || !p.served || !disk.Free.Covers(need.Plus(disk.HostReserve())) {
		p.removeOutdated(ctx, dir, now)
	}
	if p.room, err = p.dirs.promise(ctx, root, need); err != nil {
		return p.dirs.explainFull(ctx, err)
	}
	return p.fillCache(ctx)
}

// measure returns the disk space that the directory needs, excluding files already staged.
func (p *plan) measure(ctx context.Context) (room.Space, error) {
	need := room.Space{Bytes: 3 * room.Block, Files: 3} // for the directory, its origin and its baseline
	for _, l := range p.layers {
		size, entries, err := l.Size(ctx, room.Block)
		if err != nil {
			return need, err
		}
		need = need.Plus(room.Space{Bytes: size, Files: entries})
	}
	staged, err := p.findMissing(ctx)
	return need.Minus(staged), err
}

// fillCache downloads the bundles into the cache if they fit. It skips layers restricted to certain
// paths, whose objects write fetches on demand.
func (p *plan) fillCache(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(fetchers)
	for _, l := range p.layers {
		for i := range l.Parts {
			if s := p.sources[&l.Parts[i]]; s != nil && len(l.Within) == 0 {
				group.Go(func() error { return s.fill(ctx) })
			}
		}
	}
	return group.Wait()
}

// writers limits how many files a job extracts concurrently. The CPU count also limits it.
const writers = 8

// writeBeside writes the layers into a temporary directory beside dir, and its baseline to a file.
// It starts from a draft if possible. The caller must call release, even after an error.
func (p *plan) writeBeside(ctx context.Context, dir, baseline string) (temp string, release func(), _ error) {
	options := unpack.Options{Owner: p.job.User, Progress: p.room.use, Writers: min(runtime.GOMAXPROCS(0), writers)}
	if submit, ok := p.onlySubmit(); ok {
		if s := p.dirs.takeDraft(ctx, p.job, p.size); s != nil {
			err := s.complete(ctx, submit, options, baseline)
			if err == nil || ctx.Err() != nil {
				return s.path, s.release, err
			}
			p.dirs.Log.Info("cannot use the files prepared for a job; starting over", "job", p.job.Number, "err", err)
			s.remove() // now, because the job needs the space
		}
	}
	temp, release = p.dirs.temporary(dir)
	if err := os.Mkdir(temp, 0o700); err != nil {
		return temp, release, err
	}
	if err := p.write(ctx, temp, options); err != nil {
		return temp, release, err
	}
	if p.hidden != nil {
		return temp, release, p.hidden
	}
	return temp, release, writeBaseline(ctx, temp, baseline, p.own, nil)
}

// write writes the layers into an empty directory.
func (p *plan) write(ctx context.Context, dir string, options unpack.Options) error {
	if len(p.remotes) > 0 {
		return p.writeStaged(ctx, dir, options)
	}
	if submit, ok := p.onlySubmit(); ok { // Tree also rejects entries that collide
		return unpack.Tree(ctx, submit.Manifest, submit.Source, dir, options)
	}
	return unpack.Layers(ctx, p.layers, dir, options)
}

// onlySubmit returns the submitted bundle, if the job starts with nothing else.
func (p *plan) onlySubmit() (unpack.Part, bool) {
	if len(p.layers) != 1 || len(p.layers[0].Parts) != 1 {
		return unpack.Part{}, false
	}
	return p.layers[0].Parts[0], true
}
