package workdir

import (
	"context"
	"hash/fnv"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"rcd/model"
	"rcd/wire"
)

// Users download and delete the directories that Dirs.Unfetched lists, even if the cluster has no
// record of the job. The leader can then only say who asks, so the host checks the ownership.

// Scan is a call of Dirs.Unfetched that runs in the background.
type Scan struct {
	Done chan struct{}
	Dirs []Unfetched // valid once Done is closed; must not be modified
}

type scans struct {
	mu      sync.Mutex // guards running
	running *Scan
}

// ScanUnfetched returns the running scan, or starts one as a goroutine of owner. Requests share a
// scan, because it can outlast all of them.
func (d *Dirs) ScanUnfetched(ctx context.Context, owner *sync.WaitGroup) *Scan {
	d.scans.mu.Lock()
	defer d.scans.mu.Unlock()
	if d.scans.running != nil {
		return d.scans.running
	}
	scan := &Scan{Done: make(chan struct{})}
	d.scans.running = scan
	owner.Go(func() {
		defer close(scan.Done)
		scan.Dirs = d.Unfetched(ctx)
		d.scans.mu.Lock()
		defer d.scans.mu.Unlock()
		d.scans.running = nil
	})
	return scan
}

// isOwnedBy reports whether the origin proves that a user of this cluster owns the directory. Only
// administrators can reach one without such proof.
func (d *Dirs) isOwnedBy(dir, owner string) bool {
	o := readOrigin(dir)
	return owner != "" && o.Owner == owner && o.Cluster == d.Table().Cluster
}

// numbered returns the directories with a job number in their names, including those set aside.
func (d *Dirs) numbered(number uint64) []entry { return d.entriesAt(d.pathsByNumber()[number]) }

// pathsByNumber lists all job directories by the job number in their names, including those set aside.
func (d *Dirs) pathsByNumber() map[uint64][]string {
	paths := map[uint64][]string{}
	for _, root := range d.Roots() {
		files, _ := os.ReadDir(root) // the root may not exist yet
		for _, file := range files {
			if number := numberOf(file.Name()); number != 0 {
				paths[number] = append(paths[number], filepath.Join(root, file.Name()))
			}
		}
	}
	return paths
}

// entriesAt describes the job directories at paths, skipping those that no longer exist.
func (d *Dirs) entriesAt(paths []string) (dirs []entry) {
	for _, path := range paths {
		if info, err := os.Lstat(path); err == nil {
			job, _ := model.ParseJobID(filepath.Base(path)) // 0 if it was set aside
			dirs = append(dirs, d.entryOf(path, job, info))
		}
	}
	return dirs
}

// Directories without a lease of their own get a number from this range instead. It is far above real
// leases, even after a restore.
const firstMadeUpLease = 1_000_000_000_000_000

// listedLease returns the ID that distinguishes dir from other directories of the same job. This is
// normally its last attempt's lease. It is a hash of the path if that lease is missing, is another
// cluster's, or never ran in dir.
func (d *Dirs) listedLease(dir string) uint64 {
	o := readOrigin(dir)
	lease := o.runIn(dir).Lease
	neverUsed := strings.HasPrefix(filepath.Base(dir), oldPrefix) && o.Run.Lease == 0
	if lease != 0 && o.Cluster == d.Table().Cluster && !neverUsed {
		return lease
	}
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(dir + "\x00" + o.Cluster)) // never fails
	return firstMadeUpLease + hash.Sum64()%firstMadeUpLease
}

// findOwned returns an owner's directory with a job number in its name, or ErrDeleted. A lease of 0
// matches every attempt.
func (d *Dirs) findOwned(number, lease uint64, owner string) (string, error) {
	for _, e := range d.numbered(number) {
		sameAttempt := lease == 0 || d.listedLease(e.path) == lease
		if sameAttempt && d.isOwnedBy(e.path, owner) {
			return e.path, nil
		}
	}
	return "", ErrDeleted
}

// ownedPart returns the directory that a read with Unfetched names, and the part with all its results.
func (d *Dirs) ownedPart(read wire.ServedRead) (dir string, part model.LayerPart, err error) {
	part = read.Part
	if dir, err = d.findOwned(part.Directory, part.Lease, read.Owner); err != nil {
		return "", part, err
	}
	o := readOrigin(dir)
	part.Lease, part.Results, part.Part = o.runIn(dir).Lease, o.resultPaths(), model.PartAll
	if o.RestDeleted {
		part.Part = model.PartPaths
	}
	return dir, part, nil
}

// MarkServedFetched records that the owner has downloaded the version order.Fetched through
// ServePart. The directory counts as fetched only while it has that version.
func (d *Dirs) MarkServedFetched(order wire.UnfetchedOrder) error {
	defer d.counter.forget(order.Directory)
	d.names.Lock()
	defer d.names.Unlock()
	dir, err := d.findOwned(order.Directory, order.Lease, order.Owner)
	if err != nil {
		return err
	}
	o := readOrigin(dir)
	o.Fetched = order.Fetched
	err = writeOrigin(dir, o, false)
	d.released.Store(time.Now().UnixNano())
	return err
}
