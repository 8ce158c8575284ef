package setupenv

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// The files of a store. KEY stands for what an environment depends on besides the submitted files. The
// directory itself is locked while a job begins to use an environment, or the agent deletes one.
//
//	KEY.lock              held during a build, and has the ID of its job
//	KEY.a-12.failed       the failure of a build for this array
//	KEY-RANDOM/env        $RC_ENV
//	KEY-RANDOM/project    where the build has run; it keeps only what that has written
//	KEY-RANDOM/tools      uv, if the host has none
//	KEY-RANDOM/bytecode   what jobs have compiled; see bytecode.go
//	KEY-RANDOM/built      the record of the build, which is written last
//	j-12-RANDOM           the clone of a job, which counts as a stopped build when that has ended
//	spare-KEY-RANDOM      see recycle.go; it counts as a cache while its environment exists
//	cache                 see cache.go; it counts as an environment that each build uses
//	cache/uv-HASH         the uv that builds link into their tools
//	jobs/j-12             the Use of the job with this directory
//	jobs/j-12.submitted   the paths of its submit, if the directory has other files too
const (
	lockSuffix      = ".lock"
	failedSuffix    = ".failed"
	envDir          = "env"
	projectDir      = "project"
	builtFile       = "built"
	toolsDir        = "tools"
	bytecodeDir     = "bytecode"
	cacheDir        = "cache"
	idleClonePrefix = "spare-"
	jobsDir         = "jobs"
	submittedSuffix = ".submitted"
)

// maxRecord limits a file that the agent reads, because jobs can write to a store.
const maxRecord = 256 << 20

// Store is the directory with the environments of one owner in one account. Its methods follow no
// link out of it, and wait for no process.
type Store struct{ root *os.Root }

// Open opens an existing store. The caller closes it.
func Open(dir string) (*Store, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	return &Store{root}, nil
}

// Close releases the directory.
func (s *Store) Close() { _ = s.root.Close() }

// Use records which environment the job of a directory has.
type Use struct {
	Environment string `json:"environment"` // its name in the store; the job may still build it
	// Ready is the last lease for which the environment was complete.
	Ready uint64 `json:"ready,omitempty"`
	// Given are the entries that builds have added to the directory, in any attempt.
	Given []Stamp `json:"given,omitempty"`
	// Clone is the name of the job's own copy in the store, and Venv the path at which it uses that; "": it has none.
	Clone string `json:"clone,omitempty"`
	Venv  string `json:"venv,omitempty"`
	// Moved means that the clone is in the job's directory until Reclaim.
	Moved bool `json:"moved,omitempty"`
	// Base is the environment that its build clones.
	Base string `json:"base,omitempty"`
	UV   bool   `json:"uv,omitempty"` // uv gets the index of pip
}

// Stamp identifies an entry until it is written again.
type Stamp struct {
	Path     []byte `json:"path"`               // relative; it need not be UTF-8
	Size     int64  `json:"size,omitempty"`     // of a regular file
	Modified int64  `json:"modified,omitempty"` // in Unix nanoseconds; 0 for a directory
	Patched  bool   `json:"patched,omitempty"`  // it has replaced an entry of the submit
}

func stampOf(name string, info fs.FileInfo) Stamp {
	s := Stamp{Path: []byte(name)}
	if info.Mode().IsRegular() {
		s.Size = info.Size()
	}
	if !info.IsDir() {
		s.Modified = info.ModTime().UnixNano()
	}
	return s
}

// UseOf returns the zero value if the job of a directory, such as "j-12", has no record.
func (s *Store) UseOf(job string) (u Use) {
	if s.readJSON(path.Join(jobsDir, job), &u) != nil {
		return Use{}
	}
	return u
}

// SetSubmitted names the submitted entries in the directory of a job. With nil, all are. The caller
// has the permissions of the account.
func (s *Store) SetSubmitted(job string, paths [][]byte) error {
	name := path.Join(jobsDir, job+submittedSuffix)
	if err := s.root.MkdirAll(jobsDir, 0o700); err != nil || paths == nil {
		_ = s.root.Remove(name) // only an earlier attempt has one
		return err
	}
	return s.write(name, bytes.Join(paths, []byte{0}))
}

// open opens a regular file, and does not wait if it is a pipe instead.
func (s *Store) open(name string, flags int) (*os.File, error) {
	f, err := s.root.OpenFile(name, flags|unix.O_NONBLOCK, 0o600)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, errors.Join(&fs.PathError{Op: "open", Path: name, Err: fs.ErrInvalid}, f.Close())
	}
	return f, nil
}

func (s *Store) read(name string) ([]byte, error) {
	f, err := s.open(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return io.ReadAll(io.LimitReader(f, maxRecord))
}

func (s *Store) readJSON(name string, v any) error {
	data, err := s.read(name)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, v)
}

// write replaces a file, so that readers get all of one version. It does not wait for the disk.
func (s *Store) write(name string, data []byte) error {
	temporary := name + ".new"
	f, err := s.open(temporary, os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	return s.root.Rename(temporary, name)
}

func (s *Store) writeJSON(name string, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return s.write(name, data)
}

// list returns the entries of a directory, or none if it cannot be read.
func (s *Store) list(dir string) []fs.FileInfo {
	f, err := s.root.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }()
	all, _ := f.Readdir(-1)
	return all
}

// Environment is a directory of a store.
type Environment struct {
	Name  string
	Used  time.Time // when a job last had it, as far as Unused has seen that
	Built bool      // otherwise its build is running, or was stopped
}

// IsCache reports whether the directory has the caches of builds, or is an idle clone.
func (e Environment) IsCache() bool {
	return e.Name == cacheDir || strings.HasPrefix(e.Name, idleClonePrefix)
}

func (s *Store) environments() (all []Environment) {
	for _, e := range s.list(".") {
		if e.IsDir() && e.Name() != jobsDir {
			_, err := s.root.Lstat(path.Join(strings.TrimPrefix(e.Name(), idleClonePrefix), builtFile))
			all = append(all, Environment{Name: e.Name(), Used: e.ModTime(), Built: err == nil || e.Name() == cacheDir})
		}
	}
	return all
}

// lock locks the directory of the store until unlock. how is as for flock(2).
func (s *Store) lock(how int) (unlock func(), err error) {
	f, err := s.root.Open(".")
	if err != nil {
		return nil, err
	}
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		err = unix.Flock(int(f.Fd()), how)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() { _ = f.Close() }, nil
}

// Unused returns the environments that no job has, and marks the others as used now. runs reports
// whether a job or a hold has the directory with a name. Unless a build is running, the result includes
// the cache, which ages like the most recently used environment.
func (s *Store) Unused(runs func(job string) bool) []Environment {
	used := map[string]bool{}
	for _, e := range s.list(jobsDir) {
		if runs(e.Name()) {
			u := s.UseOf(e.Name())
			used[u.Environment], used[u.Clone] = true, true
			if u.Ready == 0 {
				used[u.Base], used[cacheDir] = true, true
			}
		}
	}
	var unused []Environment
	var lastUse time.Time
	for _, e := range s.environments() {
		if used[e.Name] {
			s.touch(e.Name)
			e.Used = time.Now()
		} else {
			unused = append(unused, e)
		}
		if e.Built && !e.IsCache() && e.Used.After(lastUse) {
			lastUse = e.Used
		}
	}
	// Round to the hour, because the agent remeasures the cache whenever this time changes.
	lastUse = lastUse.Truncate(time.Hour)
	for i, e := range unused {
		if e.Name == cacheDir && e.Used.Before(lastUse) {
			unused[i].Used = lastUse
		}
	}
	return unused
}

func (s *Store) touch(name string) { _ = s.root.Chtimes(name, time.Time{}, time.Now()) } // at worst, it is deleted sooner

// Withdraw calls remove if an environment is still unused, while no job can begin to use it. remove
// must be quick, such as a rename.
func (s *Store) Withdraw(name string, runs func(job string) bool, remove func()) {
	unlock, err := s.lock(unix.LOCK_EX | unix.LOCK_NB)
	if err != nil {
		return // the next sweep tries again
	}
	defer unlock()
	if slices.ContainsFunc(s.Unused(runs), func(e Environment) bool { return e.Name == name }) {
		remove()
	}
}

// Forget deletes the records of the jobs whose directories are gone, and the failures and locks of
// builds that are older than a time.
func (s *Store) Forget(exists func(job string) bool, before time.Time) {
	for _, e := range s.list(jobsDir) {
		if job, _, _ := strings.Cut(e.Name(), "."); !exists(job) {
			_ = s.root.Remove(path.Join(jobsDir, e.Name())) // the next sweep tries again
		}
	}
	for _, e := range s.list(".") {
		if !e.IsDir() && e.ModTime().Before(before) { // each build writes its lock
			_ = s.root.Remove(e.Name())
		}
	}
}
