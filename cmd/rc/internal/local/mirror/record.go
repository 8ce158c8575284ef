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
	"rcd/internal/disk/filelock"
	"rcd/internal/files/worktree"
	"rcd/model"
	"rcd/wire"
)

const (
	// format must be incremented when an older rc can no longer safely read the record. The record
	// is encoded with gob, so the field names of the stored types must not change.
	// Format 1 has state.Sent in place of state.Columns.
	format = 2
	// retention is how long uploads and fetched jobs stay in the record. Unfetched jobs do not
	// expire, because hosts keep their results.
	retention = 90 * 24 * time.Hour
	lockPoll  = 50 * time.Millisecond
	// slowLock is how long Update waits for the lock before it notifies the user.
	slowLock = 2 * time.Second
	// MaxAhead limits how far in the future a result's modification time is trusted. It allows for
	// clock skew, but not for arbitrary times set by a job.
	MaxAhead = time.Hour
	// Top is the folder name for files in the project root.
	Top = "."
)

// Job identifies a job. The submission time distinguishes equal IDs from different clusters.
type Job struct {
	ID          string
	SubmittedMS int64
}

// JobOf returns the identity of a job.
func JobOf(j *wire.Job) Job { return Job{j.ID, j.SubmittedAt.UnixMilli()} }

// compare orders jobs by submission time, then by job number.
func (j Job) compare(other Job) int {
	return cmp.Or(cmp.Compare(j.SubmittedMS, other.SubmittedMS), cmp.Compare(len(j.ID), len(other.ID)), cmp.Compare(j.ID, other.ID))
}

// Compare orders jobs as Before does.
func (j Job) Compare(other Job) int { return j.compare(other) }

// Before reports whether j was submitted before other.
func (j Job) Before(other Job) bool { return j.compare(other) < 0 }

// expired reports whether a job is older than retention.
func (j Job) expired() bool { return time.Since(time.UnixMilli(j.SubmittedMS)) > retention }

// Progress records how much of a job's results the project has fetched.
type Progress struct {
	Tried   bool // a fetch after the job ended downloaded its results, or marked them unfetched
	Fetched bool // all of the job's final results were put in place
	Failed  bool // the job ended unsuccessfully
	// TracksAside is set if Record.Aside is accurate for the job.
	TracksAside bool
	Bundle      string // ID of the job's submitted bundle; set by the first fetch
	// Outdated is an output that a partial fetch left at the older version OutdatedContents.
	Outdated, OutdatedContents string
	// Unmarked is set if a postponed file is missing from Record.Unfetched, because a newer parallel
	// job wrote the same path.
	Unmarked bool
	// Continued is set once a job that continued this job's training has been fetched.
	Continued bool
	// OutsideModel is set if the job has written a model beside the project.
	OutsideModel *model.OutsideModel
}

// NeedsReminder reports whether the job may have results that the record does not list.
func (p Progress) NeedsReminder() bool { return !p.Tried || p.Unmarked }

// Output describes a downloaded file, symlink or directory, or one that the user renamed or copied.
type Output struct {
	// By is the job that wrote the output. For a renamed or copied output, only the ID is set, so
	// By matches no job. Otherwise the path's absence from that job's results would look like a
	// deletion.
	By             Job
	Contents       string // from ContentsOf; "" for a directory
	Size, Modified int64  // of the local file
	Code           bool   // a non-ignored user file that the job only edited
	// Final is set if Contents is the version that the job By left when it finished, rather than
	// one fetched while it was running. rc 0.8 does not set this field.
	Final bool
	// Outside is set for a copy that the user made outside the output directories.
	Outside bool
	// Heirs lists the jobs that received this version and wrote a newer one that is not in the
	// project yet. Jobs that start from their results may also replace this version.
	Heirs []Job
}

// IsAdopted reports whether the user chose the path of an output, by renaming or copying one.
func (o Output) IsAdopted() bool { return o.By.SubmittedMS == 0 }

// sentFile describes the most recently uploaded version of a file.
type sentFile struct {
	Contents string
	Stamp    worktree.Stamp // metadata when Contents was computed; zero forces a rehash
	// Ignored is set if the file was ignored when it was uploaded. Record.Remove also sets it for
	// generated files. In both cases, a version that a job writes to this path counts as a
	// generated file rather than as edited code (see Output.Code).
	Ignored bool
	First   int      // number of the first submission that included the file
	Spans   [][2]int // inclusive ranges of the submissions that included this version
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

// state is the stored part of a Record. Paths are relative to the project root.
type state struct {
	Format  int
	Submits int
	Built   int64 // the time of the newest result, in Unix nanoseconds
	Bundles map[string]submit
	Sent    map[string]*sentFile
	Columns *sentColumns // on-disk form of Sent in large projects; nil after loading
	Jobs    map[Job]Progress
	Outputs map[string]Output
	// Unfetched maps each file that awaits download to the job with its newest version.
	Unfetched map[string]Job
	// FetchedSizes maps files in unfetched folders to the size that they will have after the fetch,
	// which is 0 if it deletes them. Records written by rc 0.7 lack it.
	FetchedSizes map[string]int64
	Aside        map[Job]Aside
	// Predecessors lists, for each job, the jobs whose outputs it replaced.
	Predecessors map[Job][]Job
	// NoResults holds the fetched jobs that ran with --no-results, which --from rejects.
	NoResults map[Job]bool

	Origins    map[string]origin     // keyed by ContentsOf
	OutputDirs map[string]int64      // top-level directories that jobs write to, with the Unix time last seen
	Hashed     map[string]hashedFile // the files that the last search for renamed outputs compared
}

// Record tracks a project's uploads and downloads. It is not safe for concurrent use.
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
		Aside: map[Job]Aside{}, Predecessors: map[Job][]Job{}, FetchedSizes: map[string]int64{},
		Origins: map[string]origin{}, OutputDirs: map[string]int64{}, NoResults: map[Job]bool{},
	}}
	err = r.read()
	file := filepath.Join(dir, worktree.RecordFile)
	switch {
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
			if !by.IsArray() { // Jobs lists no arrays
				unmarked[folder] = by
			}
			delete(r.Unfetched, name)
		}
	}
	for name, o := range r.Outputs {
		if by, found := unmarked[FolderOf(name, false)]; found && o.Contents != "" && !r.lacks(name) {
			r.Jobs[by] = Progress{Failed: r.Jobs[by].Failed}
		}
	}
}

// Update calls change under the project's lock, and saves the record if change succeeds. note
// receives a message if the lock is slow to acquire. The caller must not use the record or its maps
// after change returns.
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
	if err := MakeRecordDir(root); err != nil {
		return nil, err
	}
	return root.OpenFile(worktree.RecordLock, os.O_RDWR|os.O_CREATE, 0o666)
}

// MakeRecordDir creates a project's .rc directory, and hides it from git.
func MakeRecordDir(root *os.Root) error {
	if err := root.MkdirAll(worktree.RecordDir, 0o777); err != nil {
		return err
	}
	return create(root, worktree.RecordDir+"/.gitignore", "*\n")
}

// create writes a file unless the path already exists.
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
	r.forgetSettledSizes()
	maps.DeleteFunc(r.Bundles, func(id string, s submit) bool { return time.Since(s.At) > retention && !r.isAwaited(id) })
	maps.DeleteFunc(r.Predecessors, func(j Job, _ []Job) bool { return j.expired() })
	r.expireJobs()
	return r.write()
}

// expireJobs drops old jobs, unless they may have unfetched results. Without its entry, a job would
// not be fetched into the project, and submissions would not mention its results.
func (r *Record) expireJobs() {
	awaited := map[Job]bool{}
	for _, by := range r.Unfetched {
		awaited[by] = true
	}
	maps.DeleteFunc(r.Jobs, func(j Job, p Progress) bool { return j.expired() && !p.NeedsReminder() && !awaited[j] })
	maps.DeleteFunc(r.NoResults, func(j Job, _ bool) bool { return j.expired() && !awaited[j] })
}

// FolderOf returns a path's top-level directory, or Top for a file in the project root.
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

// Add records an output that a fetch wrote to its project path.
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

// Remove forgets an output that a fetch has moved away. If the output was a generated file, Remove
// ensures that a later result at the same path also counts as generated. Otherwise, that result
// would be mistaken for edited code, because a submission has included the path.
func (r *Record) Remove(name string) {
	if output, known := r.Outputs[name]; known && !output.Code && r.Sent[name] != nil {
		r.Sent[name].Ignored = true
	}
	delete(r.Outputs, name)
}

// Outdate ensures that files edited since a bundle was uploaded look newer to later jobs than the
// results built from that bundle. Otherwise, make would not rebuild those results.
func (r *Record) Outdate(bundle string, built time.Time) {
	number := r.Bundles[bundle].Number
	r.Built = max(r.Built, min(built.UnixNano(), time.Now().Add(MaxAhead).UnixNano()))
	for name, f := range r.Sent {
		if f.First <= number && !f.wasIn(number) && f.Contents != r.Outputs[name].Contents {
			f.NotBefore = max(f.NotBefore, After(r.Built))
		}
	}
}

// After returns a time that is later even at microsecond precision. A larger step could make a
// source file look newer than the next build.
func After(nanoseconds int64) int64 { return nanoseconds + int64(time.Millisecond) }

func markOf(folder string) string { return path.Join(folder, worktree.UnfetchedMark) }

// Await records that the newest versions of the named files have yet to be fetched from a job. It
// creates a marker file in the folder; deleting the marker cancels the wait.
func (r *Record) Await(by Job, folder string, names []string) error {
	info, err := r.root.Lstat(folder)
	notDirectory := err == nil && !info.IsDir()
	if len(names) == 0 || notDirectory {
		return nil // these files would not be uploaded anyway
	}
	for _, name := range names {
		if r.Unfetched[name].compare(by) < 0 {
			r.Unfetched[name] = by
		}
	}
	const text = "The newest outputs of this folder are still in the cluster. rc run --explain shows how to continue.\n"
	return cmp.Or(r.root.MkdirAll(folder, 0o777), create(r.root, markOf(folder), text))
}

// ExpectSize records the size that a file will have once a job is fetched, unless a newer job's
// version also awaits download.
func (r *Record) ExpectSize(by Job, name string, bytes int64) {
	if r.Unfetched[name].compare(by) <= 0 {
		r.FetchedSizes[name] = bytes
	}
}

func (r *Record) forgetSettledSizes() {
	awaited := map[string]bool{}
	for name := range r.Unfetched {
		awaited[FolderOf(name, false)] = true
	}
	maps.DeleteFunc(r.FetchedSizes, func(name string, _ int64) bool { return !awaited[FolderOf(name, false)] })
}

// DropFetched reduces a finished job's changes to those that the project lacks. changes maps each
// path to its modification time, which is zero for a deletion.
func (r *Record) DropFetched(by Job, changes map[string]time.Time) {
	if r.Jobs[by].Unmarked { // a newer local file may be the parallel job's
		return
	}
	// Hosts do not report files that the job both created and deleted.
	for name, output := range r.Outputs {
		if _, listed := changes[name]; !listed && output.By == by && output.Contents != "" {
			changes[name] = time.Time{}
		}
	}
	maps.DeleteFunc(changes, func(name string, modified time.Time) bool {
		if modified.IsZero() {
			return r.lacks(name)
		}
		output, known := r.Outputs[name]
		if output.By == by && !output.Final {
			// The local copy may predate the job's last write, and a write through a memory map
			// need not change the modification time.
			return false
		}
		return known && output.Modified >= modified.Truncate(time.Microsecond).UnixNano() // Windows drops nanoseconds
	})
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
		_ = r.root.Remove(markOf(folder)) // a leftover marker is harmless
	}
}

// Recent returns up to n of the newest jobs, the oldest first.
func (r *Record) Recent(n int) []Job {
	all := slices.SortedFunc(maps.Keys(r.Jobs), Job.compare)
	return all[max(len(all)-n, 0):]
}

// List returns the project's files, including outputs that Git ignores.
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
