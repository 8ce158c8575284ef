package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/internal/clock"
	"rcd/internal/filelock"
	"rcd/internal/worktree"
	"rcd/wire"
)

const (
	// format must be incremented when an older rc can no longer safely read the record. The record
	// is encoded with gob, so the field names of the stored types must not change.
	format = 2
	// Format 2 replaces state.Sent with state.Columns. Projects with fewer than columnsFrom files
	// gain little from that, so they stay in mapFormat, which rc 0.7 can read.
	mapFormat   = 1
	columnsFrom = 5000
	// retention is how long jobs stay in the record: enough for a long job plus the 30 days for
	// which its results are stored.
	retention = 90 * 24 * time.Hour
	lockPoll  = 50 * time.Millisecond
	// slowLock is how long Update waits for the lock before it notifies the user.
	slowLock = 2 * time.Second
	// maxAhead limits how far in the future a result's modification time is trusted. It allows for
	// clock skew, but not for arbitrary times set by a job.
	maxAhead = time.Hour
	// Top is the folder name for files in the project root.
	Top = "."
)

// Job identifies a job among those of all clusters.
type Job struct {
	ID          string
	SubmittedMS int64
}

// JobOf returns the identity of a job.
func JobOf(j *wire.Job) Job { return Job{j.ID, j.SubmittedAt.UnixMilli()} }

// compare orders jobs by submission. The number in the ID separates those with the same time.
func (j Job) compare(other Job) int {
	return cmp.Or(cmp.Compare(j.SubmittedMS, other.SubmittedMS), cmp.Compare(len(j.ID), len(other.ID)), cmp.Compare(j.ID, other.ID))
}

// Progress is what a project knows about one of its jobs.
type Progress struct {
	Tried   bool // a fetch after its end has brought its results, or has recorded them as unfetched
	Fetched bool // all of its results were in place once, after its end
	Failed  bool // it has ended without success
	// TracksAside is set if Record.Aside is accurate for the job.
	TracksAside bool
	Bundle      string // set by its first fetch
	// Outdated is an output that a partial fetch left at the older version OutdatedContents.
	Outdated, OutdatedContents string
}

// Output is an entry as a fetch has written it, or the user's renamed or copied version of one.
type Output struct {
	// By contains only the ID if the user chose the path. It then equals no job, because the entry's
	// absence from that job's results must not be mistaken for a deletion.
	By             Job
	Contents       string // see ContentsOf; "": a directory
	Size, Modified int64  // of the local file
	Code           bool   // the job has only edited a file of the user, which git does not ignore
	// Outside is set for a copy that the user made outside the output directories.
	Outside bool
	// Heirs lists the jobs that received this version and wrote a newer one that is not in the
	// project yet. Jobs that start from their results may also replace this version.
	Heirs []Job
}

// IsAdopted reports whether the user chose the path of an output, by renaming or copying one.
func (o Output) IsAdopted() bool { return o.By.SubmittedMS == 0 }

// sentFile is the last version of a file that a submit has sent.
type sentFile struct {
	Contents string
	Stamp    worktree.Stamp // with which it had these contents; zero: read it again
	Ignored  bool
	First    int      // the first submit with any version
	Spans    [][2]int // the first and last submits with this version
	// NotBefore is the earliest modification time that the file may have in a job, in Unix
	// nanoseconds. It is later than every output built from another version of the file.
	NotBefore int64
}

func (f *sentFile) wasIn(submit int) bool {
	return slices.ContainsFunc(f.Spans, func(s [2]int) bool { return s[0] <= submit && submit <= s[1] })
}

type submit struct {
	Number int
	At     time.Time
}

// state is the stored part of a Record. Paths begin at the top of the project.
type state struct {
	Format  int
	Submits int
	Built   int64 // the time of the newest result, in Unix nanoseconds
	Bundles map[string]submit
	Sent    map[string]*sentFile
	Columns *sentColumns // set only in the file
	Jobs    map[Job]Progress
	Outputs map[string]Output
	// Unfetched maps each file that awaits download to the job with its newest version.
	Unfetched map[string]Job
	Aside     map[Job]Aside
	// Predecessors lists, for each job, the jobs whose outputs it replaced.
	Predecessors map[Job][]Job

	Origins    map[string]origin     // by contents
	OutputDirs map[string]int64      // top-level directories that jobs write to; values as origin.Seen
	Hashed     map[string]hashedFile // the files that the last search for renamed outputs compared
}

// Record is what a project has sent and fetched. It is not safe for concurrent use.
type Record struct {
	state
	root *os.Root
	// MountPoints are the paths of the volumes, which List skips. They are not stored.
	MountPoints []string

	setAside map[string]bool // IDs of the jobs passed to Remember
	encoded  []byte          // the file as it was last read or written
}

// Exists reports whether a directory has been used with --mirror.
func Exists(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, worktree.RecordLock))
	return err == nil && dir != ""
}

// View calls look with the record of a project, which may be empty. It takes no lock, and writes nothing.
func View(dir string, look func(*Record) error) error {
	if err := checkTrusted(context.Background(), dir); err != nil {
		return err
	}
	return viewTrusted(dir, look)
}

func viewTrusted(dir string, look func(*Record) error) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	r := &Record{root: root, setAside: map[string]bool{}, state: state{
		Format: format, Bundles: map[string]submit{}, Sent: map[string]*sentFile{},
		Jobs: map[Job]Progress{}, Outputs: map[string]Output{}, Unfetched: map[string]Job{},
		Aside: map[Job]Aside{}, Predecessors: map[Job][]Job{},
		Origins: map[string]origin{}, OutputDirs: map[string]int64{},
	}}
	err = r.read()
	switch file := filepath.Join(dir, worktree.RecordFile); {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("cannot read %q: %v; if you delete it, jobs receive generated files only after another rc fetch", file, err)
	case r.Format > format:
		return fmt.Errorf("%q was written by a newer rc; upgrade rc", file)
	}
	r.forgetDeleted()
	r.forgetResolved()
	for name, o := range r.Outputs {
		r.rememberOutput(name, o)
	}
	return look(r)
}

// forgetDeleted stops waiting for unfetched files in folders whose marker file was deleted. If
// older outputs remain in such a folder, as after git clean, it resets the job's progress so that
// later submissions report the job as unfetched.
func (r *Record) forgetDeleted() {
	unmarked := map[string]Job{}
	for name, by := range r.Unfetched {
		if folder := FolderOf(name, false); r.lacks(markOf(folder)) {
			unmarked[folder] = by
			delete(r.Unfetched, name)
		}
	}
	for name, o := range r.Outputs {
		if by, found := unmarked[FolderOf(name, false)]; found && o.Contents != "" && !r.lacks(name) {
			r.Jobs[by] = Progress{Failed: r.Jobs[by].Failed}
		}
	}
}

// Update calls change under the project's lock, and then saves the record unless change has failed. note
// receives a line about a long wait.
// The caller must not use the record or its maps after change returns.
func Update(ctx context.Context, dir string, note func(string), change func(*Record) error) error {
	if err := checkTrusted(ctx, dir); err != nil {
		return err
	}
	lock, err := openLock(dir)
	if err != nil {
		return fmt.Errorf("--mirror cannot store its metadata in %q: %w; make that directory writable, or use --no-mirror", dir, err)
	}
	defer func() { _ = lock.Close() }()
	for waited := time.Duration(0); !filelock.Try(lock); waited += lockPoll {
		if waited == slowLock {
			note("waiting for another rc process that is using this project's generated files")
		}
		if err := clock.Sleep(ctx, lockPoll); err != nil {
			return err
		}
	}
	return viewTrusted(dir, func(r *Record) error {
		if err := change(r); err != nil {
			return err
		}
		if err := r.Save(); err != nil {
			return err
		}
		lastSaved.Store(r)
		return nil
	})
}

func openLock(dir string) (*os.File, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }()
	if err := root.MkdirAll(worktree.RecordDir, 0o777); err != nil {
		return nil, err
	}
	if err := create(root, worktree.RecordDir+"/.gitignore", "*\n"); err != nil {
		return nil, err
	}
	return root.OpenFile(worktree.RecordLock, os.O_RDWR|os.O_CREATE, 0o666)
}

// create writes a file unless its name exists.
func create(root *os.Root, name, text string) error {
	if _, err := root.Lstat(name); err == nil {
		return nil
	}
	return root.WriteFile(name, []byte(text), 0o666)
}

func (r *Record) lacks(name string) bool {
	_, err := r.root.Lstat(name)
	return errors.Is(err, fs.ErrNotExist)
}

// Save drops expired entries and writes the record. Call it only from an Update callback, which
// holds the lock.
func (r *Record) Save() error {
	r.rememberAsideDirs()
	r.expireOrigins()
	maps.DeleteFunc(r.Bundles, func(id string, s submit) bool { return time.Since(s.At) > retention && !r.isAwaited(id) })
	maps.DeleteFunc(r.Predecessors, func(j Job, _ []Job) bool { return time.Since(time.UnixMilli(j.SubmittedMS)) > retention })
	maps.DeleteFunc(r.Jobs, func(j Job, _ Progress) bool { return time.Since(time.UnixMilli(j.SubmittedMS)) > retention })
	return r.write()
}

// FolderOf returns the folder of an entry.
func FolderOf(name string, isDir bool) string {
	if top, _, below := strings.Cut(name, "/"); below || isDir {
		return top
	}
	return Top
}

// WasGiven reports whether a bundle included the named file with these contents. Only the latest
// version is tracked, so it returns false once a different version has been uploaded.
func (r *Record) WasGiven(bundle, name, contents string) bool {
	f := r.Sent[name]
	return f != nil && f.Contents == contents && f.wasIn(r.Bundles[bundle].Number)
}

// Add records an entry that a fetch has put in its place.
func (r *Record) Add(name string, by Job, contents string) {
	info, err := r.root.Lstat(name)
	if err != nil {
		return
	}
	earlier, known := r.Outputs[name]
	sent := r.Sent[name]
	editedUserFile := !known && sent != nil && !sent.Ignored
	code := earlier.Code || editedUserFile
	r.Outputs[name] = Output{By: by, Contents: contents, Size: info.Size(), Modified: info.ModTime().UnixNano(), Code: code}
	r.rememberOutput(name, r.Outputs[name])
}

// Outdate ensures that files edited since a bundle was uploaded look newer to later jobs than the
// results built from that bundle. Otherwise, make would not rebuild those results.
func (r *Record) Outdate(bundle string, built time.Time) {
	number := r.Bundles[bundle].Number
	r.Built = max(r.Built, min(built.UnixNano(), time.Now().Add(maxAhead).UnixNano()))
	for name, f := range r.Sent {
		if f.First <= number && !f.wasIn(number) && f.Contents != r.Outputs[name].Contents {
			f.NotBefore = max(f.NotBefore, after(r.Built))
		}
	}
}

// after returns a time that is later even at microsecond precision. A larger step could make a
// source file look newer than the next build.
func after(nanoseconds int64) int64 { return nanoseconds + int64(time.Millisecond) }

func markOf(folder string) string { return path.Join(folder, worktree.UnfetchedMark) }

// Await records that the newest versions of the named files have yet to be fetched from a job. It
// creates a marker file in the folder; deleting the marker cancels the wait.
func (r *Record) Await(by Job, folder string, names []string) error {
	info, err := r.root.Lstat(folder)
	notDirectory := err == nil && !info.IsDir()
	if len(names) == 0 || notDirectory {
		return nil // nothing would go out
	}
	for _, name := range names {
		if r.Unfetched[name].compare(by) < 0 {
			r.Unfetched[name] = by
		}
	}
	const text = "The newest outputs of this folder are still in the cluster. rc run --explain shows how to continue.\n"
	return cmp.Or(r.root.MkdirAll(folder, 0o777), create(r.root, markOf(folder), text))
}

// Settle stops waiting for the folder's unfetched files for which done returns true. It removes the
// marker file when none remain.
func (r *Record) Settle(folder string, done func(name string, by Job) bool) {
	remains := false
	for name, by := range r.Unfetched {
		switch {
		case FolderOf(name, false) != folder:
		case done(name, by):
			delete(r.Unfetched, name)
		default:
			remains = true
		}
	}
	if !remains {
		_ = r.root.Remove(markOf(folder)) // it has no effect without files
	}
}

// Recent returns up to n of the newest jobs, the oldest first.
func (r *Record) Recent(n int) []Job {
	all := slices.SortedFunc(maps.Keys(r.Jobs), Job.compare)
	return all[max(len(all)-n, 0):]
}

// List returns the files of the project with its outputs.
func (r *Record) List(ctx context.Context) (*worktree.Tree, error) {
	wanted := map[string]bool{}
	for name, o := range r.Outputs {
		for ; !o.Code && name != "." && !wanted[name]; name = path.Dir(name) {
			wanted[name] = true
		}
	}
	for name := range r.Unfetched {
		wanted[FolderOf(name, false)] = true
	}
	maps.DeleteFunc(wanted, func(name string, _ bool) bool { return r.isFilledIn(name) })
	return worktree.ListExcept(ctx, r.root.Name(), wanted, r.MountPoints)
}

// IsOutput reports whether an entry returned by List is a generated file rather than source code.
func (r *Record) IsOutput(e worktree.Entry) bool {
	o, known := r.Outputs[e.Path]
	return known && !o.Code && !e.Tracked
}
