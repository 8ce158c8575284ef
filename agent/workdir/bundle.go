package workdir

import (
	"cmp"
	"context"
	"io"
	"os"
	"path/filepath"

	"rcd/internal/disk/durable"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
	"rcd/model"
	"rcd/wire"
)

// fetchers limits how many bundles a job downloads concurrently, and how many objects per bundle.
const fetchers = 4

// fetchFunc downloads an object from the cluster and verifies its hash. It is called concurrently.
type fetchFunc = func(ctx context.Context, sum bundle.Sum) ([]byte, error)

// Bundle describes the files that one attempt of a job starts with, and how to fetch them.
type Bundle struct {
	Job
	Generation uint64 // the lease table's generation
	Lease      uint64
	Attempt    uint32 // starts at 0
	Retries    bool   // another attempt may follow
	Owner      string // the key of the job's owner
	Host       string // the name of this host
	// Replace means that an earlier attempt's directory is outdated and must not be reused.
	Replace bool
	// Lost means that the cluster lost the job's results, so an old directory may be the only copy.
	Lost bool

	// ID identifies the submitted files, or is zero if there are none. Fetch downloads them.
	ID    bundle.Sum
	Fetch fetchFunc
	// Layers lists the results to write over the submitted files, and FetchResults downloads them.
	// Layers is nil if there are none.
	Layers       func(ctx context.Context) (wire.Layers, error)
	FetchResults func(ctx context.Context, part model.LayerPart, sum bundle.Sum) ([]byte, error)
	// FetchElsewhere, if set, downloads an object from a second controller. A zero part refers to
	// the submitted files.
	FetchElsewhere func(ctx context.Context, part model.LayerPart, sum bundle.Sum) ([]byte, error)
	// Wanted lists the paths that the job requested from other jobs' results.
	Wanted []model.SourcePath
	// ReadServed streams results from the host that stores them (see ServePart). Progress reports
	// how much has been downloaded.
	ReadServed func(ctx context.Context, read wire.ServedRead, out io.Writer) error
	Progress   func(wire.Fetch)
}

// Prepare atomically creates a job's directory, or reuses an earlier attempt's. Call Sweep
// afterward.
//
// Errors come from b's callbacks, ctx or the disk (ENOSPC if the files do not fit), or wrap
// bundle.ErrInvalid. A *SourceError means that an earlier job's results cannot be read, a
// *HiddenError that a volume would hide them, and a *MissingPathError that they lack a wanted path.
func (d *Dirs) Prepare(ctx context.Context, b Bundle) (model.Prepared, error) {
	dir := d.Path(b.Job)
	o := origin{Cluster: b.Cluster, Generation: b.Generation, Lease: b.Lease, Attempt: b.Attempt, Owner: b.Owner, Boot: d.BootID, Retries: b.Retries}
	if b.ID != (bundle.Sum{}) {
		o.Bundle = b.ID.String()
	}
	if b.User != nil {
		o.UID = b.User.UID
	}
	if !b.Replace && d.reusable(dir, o) {
		return model.Prepared{Reused: true}, nil
	}
	var layers wire.Layers
	if b.Layers != nil {
		var err error
		if layers, err = b.Layers(ctx); err != nil {
			return model.Prepared{}, err
		}
	}
	p := d.newPlan(b, stageOf(dir))
	defer p.close()
	if err := p.load(ctx, layers); err != nil {
		return model.Prepared{}, err
	}
	// Check before the directory exists, because a later attempt would reuse it without a check.
	missing, err := p.checkWanted(ctx)
	if err != nil {
		return model.Prepared{}, err
	}
	if err := p.reserve(ctx, dir, o); err != nil {
		return model.Prepared{}, err
	}
	err = d.install(ctx, p, dir, o)
	return model.Prepared{Lost: b.Lost, Replaced: p.replaced - min(p.continued, p.replaced), Missing: missing}, err
}

// install builds the directory under a temporary name, then renames it into place.
func (d *Dirs) install(ctx context.Context, p *plan, dir string, o origin) error {
	if err := makeRoot(dir); err != nil {
		return err
	}
	baseline, releaseBaseline := d.temporary(dir)
	defer releaseBaseline()
	temp, release, err := p.writeBeside(ctx, dir, baseline)
	defer release()
	if err != nil {
		return err
	}
	if err := chown(temp, p.job.User); err != nil { // last, so that the user cannot interfere
		return err
	}
	if p.served { // sync now, because the source may be deleted once the program starts
		if err := durable.SyncFileSystem(temp); err != nil {
			return err
		}
		o.Boot = ""
		p.removeOutdated(ctx, dir, o)
	}
	d.names.Lock()
	defer d.names.Unlock()
	for _, root := range d.Roots() { // an earlier attempt may have run as another user
		if err := d.setAside(filepath.Join(root, filepath.Base(dir))); err != nil {
			return err
		}
	}
	// Write the metadata first, so that the directory never appears without it.
	removeRecords(dir)
	if err := cmp.Or(os.Rename(baseline, originFile(dir)+baselineSuffix), writeOrigin(dir, o, p.served)); err != nil {
		return err
	}
	p.noteRecyclable(dir)
	defer d.unsynced.Store(true)
	if err := os.Rename(temp, dir); err != nil || !p.served {
		return err
	}
	return durable.SyncDir(filepath.Dir(dir))
}

// reusable reports whether a directory was made for this job and is undamaged.
func (d *Dirs) reusable(dir string, now origin) bool {
	d.names.Lock()
	defer d.names.Unlock()
	old := readOrigin(dir)
	switch {
	case !old.sameJob(now), old.Unused:
		return false
	case old.Boot != "" && old.Boot != now.Boot, !old.Stripped.IsZero():
		return false
	}
	return isDir(dir)
}

// sameJob reports whether o and now describe the same job. Job numbers can repeat after a restore.
func (o *origin) sameJob(now origin) bool {
	if o.Generation != now.Generation && o.Attempt >= now.Attempt { // the attempt ran before a restore
		return false
	}
	return o.Cluster == now.Cluster && o.Owner == now.Owner && o.Bundle == now.Bundle && o.UID == now.UID
}

// Unused records that the job's program never started in its new directory. The next attempt builds
// a fresh directory instead of mistaking this one for the job's latest state.
func (d *Dirs) Unused(number uint64) {
	d.updateOrigin(number, func(o *origin) { o.Unused = o.Lease != 0 })
}

// removeOutdated removes an earlier attempt's directory, unless it contains the only copy of any
// results.
func (p *plan) removeOutdated(ctx context.Context, dir string, now origin) {
	if p.job.Replace && !p.job.Lost && p.isOutdated(ctx, dir, now) {
		p.dirs.discard(dir, func() bool { return !p.dirs.isPinned(dir) }) // on failure, install sets it aside
	}
}

func (p *plan) isOutdated(ctx context.Context, dir string, now origin) bool {
	d, old := p.dirs, readOrigin(dir)
	switch {
	case !old.sameJob(now):
		return false
	case !p.job.KeepsAll:
		return d.isStored(ctx, dir, model.PartPaths) || !d.hasWritten(ctx, dir)
	case old.Unused, old.Lease == now.Lease: // no program has run in it
		return !d.hasWritten(ctx, dir)
	}
	// Even files that the attempt only received may be the last copy, or be served to another rank.
	return d.isReplaced(dir) || d.isStored(ctx, dir, model.PartAll)
}

// discard removes a directory without a tombstone if may, called with d.names held, returns true.
func (d *Dirs) discard(dir string, may func() bool) {
	temp, release := d.temporary(dir)
	defer release()
	d.names.Lock()
	renamed := may() && os.Rename(dir, temp) == nil
	if renamed {
		d.forgetRecyclable(dir)
	}
	d.names.Unlock()
	if renamed {
		_ = removeAll(temp) // Sweep retries after a failure
	}
}

// hasWritten reports whether a job may have created or changed a result in a directory.
func (d *Dirs) hasWritten(ctx context.Context, dir string) bool {
	for f, err := range d.results(ctx, dir, Selection{}) {
		if err != nil || !f.Received {
			return true
		}
	}
	return false
}

func cacheKey(cluster, owner string, id bundle.Sum) store.Key {
	return store.Key{Owner: store.OwnerOf(cluster + "/" + owner), ID: id}
}
