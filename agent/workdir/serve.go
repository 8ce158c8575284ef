package workdir

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/pack"
	"rcd/internal/files/bundle/unpack"
	"rcd/model"
	"rcd/wire"
)

// A host serves results to other hosts as two byte streams. The index contains the version followed
// by the bundle's file lists, each with a four-byte length prefix. The data stream contains the
// concatenated file contents.

// listingTTL is how long a listing is cached, so that data requests need not walk the directory.
const listingTTL = time.Minute

// ErrMoved means that a directory was renamed while being read. A retry either finds it under the
// new name or returns ErrDeleted.
var ErrMoved = errors.New("the directory has been renamed")

// partListing is a listing of one part of a directory's results.
type partListing struct {
	unpack.Part
	dir     string
	info    os.FileInfo // identifies dir, to detect a rename
	version Version
}

// findPart is like find, but for a served part it also searches directories that were set aside.
func (d *Dirs) findPart(a Attempt, part model.LayerPart) (string, error) {
	if part.Host == "" {
		return d.find(a)
	}
	d.names.Lock()
	defer d.names.Unlock()
	for _, root := range d.Roots() {
		for _, e := range d.list(root) {
			if numberOf(e.path) == a.Number && cmp.Or(a.dir, e.path) == e.path && hasPart(e.path, a, part.Part) {
				return e.path, nil
			}
		}
	}
	return "", ErrDeleted
}

// hasPart reports whether dir contains the given part of attempt a's results, rather than another
// attempt's.
func hasPart(dir string, a Attempt, part model.Part) bool {
	switch o := readOrigin(dir); {
	case o.Cluster != a.Cluster, cmp.Or(o.Owner, a.Owner) != a.Owner:
		return false
	case o.RestDeleted && part != model.PartPaths:
		return false
	default:
		return o.Lease <= a.Lease && a.Lease <= o.runIn(dir).Lease
	}
}

// listPart lists the files that a layer takes from a local directory. It sets a.Number and a.Lease
// from part.
func (d *Dirs) listPart(ctx context.Context, a Attempt, part model.LayerPart, only []string) (*partListing, error) {
	a.Number, a.Lease = part.Directory, part.Lease
	dir, err := d.findPart(a, part)
	if err != nil {
		return nil, err
	}
	o := &partListing{dir: dir}
	if o.info, err = os.Lstat(dir); err != nil {
		return nil, ErrMoved
	}
	listing, version, err := d.listResults(ctx, dir, Selection{Paths: part.Results, Part: part.Part, Only: only}, 0)
	switch again, gone := d.findPart(a, part); {
	case gone != nil: // deleted during the walk, so the listing may be incomplete
		return nil, gone
	case again != dir:
		return nil, ErrMoved
	case err != nil:
		return nil, err
	}
	o.version = version
	o.Manifest, o.Source = listing.Unhashed()
	return o, nil
}

// moved reports whether the directory has been removed or replaced since it was listed.
func (o *partListing) moved() bool {
	now, err := os.Lstat(o.dir)
	return err != nil || !os.SameFile(now, o.info)
}

// listingFor returns the listing for a request. Data requests use a cached listing if possible,
// while index requests always rescan.
func (d *Dirs) listingFor(ctx context.Context, read wire.ServedRead) (*partListing, error) {
	var dir string
	if read.Unfetched {
		var err error
		if dir, read.Part, err = d.ownedPart(read); err != nil {
			return nil, err
		}
	}
	key := fmt.Sprintf("%#v %q %q %q", read.Part, read.Only, read.Owner, dir)
	if cached, ok := d.listings.Load(key); ok {
		if o := cached.(*partListing); o.version.Stamps == read.Version && !o.moved() {
			return o, nil
		}
	}
	table := d.Table()
	o, err := d.listPart(ctx, Attempt{Cluster: table.Cluster, Generation: table.Generation, Owner: read.Owner, dir: dir}, read.Part, read.Only)
	if err != nil {
		return nil, err
	}
	if read.Version != "" && read.Version != o.version.Stamps {
		return nil, fmt.Errorf("a file of %s %w", o.dir, pack.ErrChanged)
	}
	if _, replaced := d.listings.Swap(key, o); !replaced {
		time.AfterFunc(listingTTL, func() { d.listings.Delete(key) })
	}
	return o, nil
}

// ServePart answers another host's request for results. It reads as the job's user and never
// follows symlinks. Errors wrap ErrDeleted, ErrMoved, fs.ErrPermission or pack.ErrChanged, or come
// from out, ctx or the disk.
func (d *Dirs) ServePart(ctx context.Context, read wire.ServedRead, out io.Writer) error {
	o, err := d.listingFor(ctx, read)
	if err != nil {
		return err
	}
	defer d.pin(o.dir)()
	if read.Version == "" {
		return o.writeIndex(ctx, out)
	}
	if err := o.writeData(ctx, out, read.From, read.Until); err != nil || !read.Verify {
		return err
	}
	err = (&Snapshot{dirs: d, dir: o.dir, version: o.version}).Verify(ctx)
	if o.moved() {
		return ErrMoved
	}
	return err
}

func (o *partListing) writeIndex(ctx context.Context, out io.Writer) error {
	version := o.version.Stamps
	if _, err := out.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(version))), version...)); err != nil {
		return err
	}
	for _, ref := range o.Manifest.Lists {
		if err := binary.Write(out, binary.BigEndian, uint32(ref.Size)); err != nil {
			return err
		}
		if err := o.writeObject(ctx, out, ref, 0, ref.Size); err != nil {
			return err
		}
	}
	return nil
}

func (o *partListing) writeData(ctx context.Context, out io.Writer, from, until int64) error {
	for _, ref := range o.Manifest.Data {
		if from < ref.Size && until > 0 {
			if err := o.writeObject(ctx, out, ref, max(from, 0), min(until, ref.Size)); err != nil {
				return err
			}
		}
		from, until = from-ref.Size, until-ref.Size
	}
	return nil
}

func (o *partListing) writeObject(ctx context.Context, out io.Writer, ref bundle.Ref, from, until int64) error {
	object, err := o.Source(ctx, ref) // in memory, so it need not be closed
	if o.moved() {
		return ErrMoved
	}
	if err == nil {
		_, err = io.CopyN(io.Discard, object, from)
	}
	switch {
	case err != nil:
	case until == ref.Size:
		_, err = io.Copy(out, object) // unlike CopyN, this allocates no buffer
	default:
		_, err = io.CopyN(out, object, until-from)
	}
	return err
}

// readIndex decodes the output of writeIndex. The returned part has file lists but no data.
func readIndex(in io.Reader) (part unpack.Part, version string, _ error) {
	listing, version, err := pack.ReadServedIndex(in)
	if err != nil {
		return part, "", err
	}
	part.Manifest, part.Source = listing.Unhashed()
	part.Manifest.Data = nil
	return part, version, nil
}
