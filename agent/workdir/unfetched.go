package workdir

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"rcd/internal/disk/room"
)

// Cleanup never frees the space of results that nobody has fetched. When they fill a disk, the jobs
// of the users who own them wait instead.

// ErrKept means that a job can start once unfetched results are fetched or deleted.
var ErrKept = errors.New("unfetched results fill its disk")

// Unfetched is a directory with files that a finished job wrote, and that nobody has fetched.
type Unfetched struct {
	Directory uint64 // the job number in the directory's name
	// Table, Job and Lease identify the last attempt that ran in the directory. The table can be
	// another cluster's. Older agents recorded none. Lease can be made up; see listedLease.
	Table
	Job, Lease uint64
	Owner      string // the key of the job's owner, if it was recorded
	// Submitter is the user against whom Size counts. It is empty if none was recorded, or if the
	// job ran in another cluster.
	Submitter string
	Root      string // one of Dirs.Roots
	Path      string // of the directory, in Root
	SetAside  bool   // a later job or attempt has taken the directory's name
	Needed    bool   // a job or a transfer still needs the directory, so Dirs.Delete refuses
	// OnlyRest means that all the unfetched files are outside the job's --results, so they expire.
	OnlyRest bool
	Size     room.Space // excludes what cleanup can free
	Ended    time.Time  // use it with time.Since, which ignores jumps of the clock
}

// Unfetched lists the directories that count against their users in Paused, oldest first. It writes
// nothing and does not wait for cleanup. It can take long to measure a directory for the first time.
func (d *Dirs) Unfetched(ctx context.Context) []Unfetched {
	roots := d.Roots()
	return d.survey(ctx, roots[:]).unfetched
}

// inventory describes the directories in which no job runs.
type inventory struct {
	unfetched []Unfetched // oldest first
	// kept is the space that counts against each submitter. Besides unfetched results, it includes
	// fetched ones that a transfer is still reading, because cleanup cannot remove those yet.
	kept map[string]room.Space
	free room.Space // what cleanup can free; surveyDisk adds what is free already
}

func (d *Dirs) survey(ctx context.Context, roots []string) inventory {
	s := inventory{kept: map[string]room.Space{}}
	cluster := d.Table().Cluster
	for _, root := range roots {
		for _, e := range d.list(root) {
			if ctx.Err() != nil || d.Runs(e.job) {
				continue
			}
			o, inTransit, settling, needed := readOrigin(e.path), d.isInTransit(e), d.isSettling(e), d.needed(e)
			if needed && o.Retries && !d.InUse(e.job) { // a job that will run again has no results yet
				continue
			}
			if cmp.Or(o.Cluster, cluster) != cluster {
				o.Submitter = ""
			}
			u := d.measure(ctx, e)
			state := d.stateWith(e, &o, u)
			if state == fetched && inTransit {
				s.kept[o.Submitter] = s.kept[o.Submitter].Plus(u.total)
				continue
			}
			if !needed || settling {
				s.free = s.free.Plus(u.reclaimable(state))
			}
			if state < restUnfetched || !isDir(e.path) { // a removal during the measurement looks like unreadable results
				continue
			}
			run, size := o.runIn(e.path), u.total.Minus(u.reclaimable(state))
			s.kept[o.Submitter] = s.kept[o.Submitter].Plus(size)
			s.unfetched = append(s.unfetched, Unfetched{
				Directory: numberOf(e.path), Table: Table{o.Cluster, run.Generation}, Job: run.Job, Lease: d.listedLease(e.path),
				Owner: o.Owner, Submitter: o.Submitter, Root: root, Path: e.path, SetAside: e.job == 0, Needed: needed,
				OnlyRest: state == restUnfetched, Size: size, Ended: e.ended,
			})
		}
	}
	slices.SortFunc(s.unfetched, func(a, b Unfetched) int { return cmp.Or(a.Ended.Compare(b.Ended), cmp.Compare(a.Job, b.Job)) })
	return s
}

// rootsOn returns the roots that are on a disk.
func (d *Dirs) rootsOn(disk room.Disk) []string {
	roots := d.Roots()
	return slices.DeleteFunc(roots[:], func(root string) bool { return !d.isOn(disk, root) })
}

func (d *Dirs) isOn(disk room.Disk, dir string) bool {
	other, err := d.Stat(dir)
	return err == nil && other.Device == disk.Device
}

// Paused returns the users whose new jobs must not bring files to the disk of one of the roots, in
// sorted order. If a disk is low although replaceable data counts as free, these are the users whose
// unfetched results exceed the free space. Paused is cheap while there is room.
func (d *Dirs) Paused(ctx context.Context, roots ...string) (users []string) {
	seen := map[uint64]bool{}
	for _, root := range roots {
		disk, err := d.Stat(root)
		if err != nil || !disk.IsLow() || seen[disk.Device] {
			continue
		}
		seen[disk.Device] = true
		s := d.surveyDisk(ctx, disk)
		if s.free.Covers(disk.Comfortable()) {
			continue
		}
		for user, size := range s.kept {
			if user != "" && !s.free.Covers(size) {
				users = append(users, user)
			}
		}
	}
	slices.Sort(users)
	return slices.Compact(users)
}

// MostUnfetched returns the user with the most unfetched results on the disks of the roots that lack
// space, or "". It is cheap while there is room.
func (d *Dirs) MostUnfetched(ctx context.Context, roots ...string) (user string) {
	d.mu.Lock()
	awaited := slices.Collect(maps.Keys(d.awaited))
	d.mu.Unlock()
	var most int64
	seen := map[uint64]bool{}
	for _, root := range slices.Concat(awaited, roots) {
		disk, err := d.Stat(root)
		lacksSpace := err == nil && (disk.IsLow() || slices.Contains(awaited, root))
		if !lacksSpace || seen[disk.Device] {
			continue
		}
		seen[disk.Device] = true
		kept := d.survey(ctx, d.rootsOn(disk)).kept
		for _, name := range slices.Sorted(maps.Keys(kept)) {
			if name != "" && kept[name].Bytes > most {
				user, most = name, kept[name].Bytes
			}
		}
	}
	return user
}

// surveyDisk describes the directories on a disk. Its free space includes all replaceable data.
func (d *Dirs) surveyDisk(ctx context.Context, disk room.Disk) inventory {
	roots := d.rootsOn(disk)
	s := d.survey(ctx, roots)
	s.free = s.free.Plus(d.unusedEnvironments(ctx, roots))
	if d.isOn(disk, d.cacheDir()) {
		s.free.Bytes += d.cache.Usage().Bytes
	}
	if now, err := d.Stat(disk.Dir); err == nil { // cleanup may have run during the survey
		disk = now
	}
	s.free = s.free.Plus(disk.Free)
	return s
}

// state says what would be lost with a directory. The values are ordered by that loss.
type state uint8

const (
	noResults     state = iota // the job wrote no file, or never started
	replaced                   // a later attempt has received the files
	fetched                    // the owner has downloaded everything that the job wrote
	restUnfetched              // only files outside --results have not been downloaded
	unfetched
)

// stateOf returns the state of a directory with the usage u. An upload to the controllers does not
// affect it, because they may evict their copy.
func (d *Dirs) stateOf(e entry, u usage) state {
	o := readOrigin(e.path)
	return d.stateWith(e, &o, u)
}

// stateWith is stateOf for a caller that has read the directory's origin.
func (d *Dirs) stateWith(e entry, o *origin, u usage) state {
	switch mark := o.Fetched; {
	case u.unstarted, u.written.empty:
		return noResults
	case d.isReplaced(e.path):
		return replaced
	case mark != "" && mark == u.written.stamps:
		return fetched
	case u.selected.empty:
		return restUnfetched
	case mark != "" && mark == u.selected.stamps:
		if u.hasRest() || u.written.stamps == "" {
			return restUnfetched
		}
		return fetched
	}
	return unfetched
}

// currentState is like stateOf, but lists the directory again. Call it before a removal, because a
// file can change without invalidating the last measurement.
func (d *Dirs) currentState(ctx context.Context, e entry) state {
	d.forget(e.path)
	return d.stateOf(e, d.measure(ctx, e))
}
