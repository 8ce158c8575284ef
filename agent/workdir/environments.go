package workdir

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/setupenv"
	"rcd/internal/disk/room"
	"rcd/internal/files/bundle/unpack"
	"rcd/model"
)

// --setup environments live in one store per owner and Unix account, beside the job directories.
// Jobs build the environments; the agent only renames and deletes them.

const (
	storePrefix = "envs-"
	// environmentGrace is how long an unused environment is retained while the disk's reserve is
	// intact. Otherwise every job on a disk that stays 90% full would rebuild its environment.
	environmentGrace = 24 * time.Hour
)

// OpenStore returns the path of the environment store for a job that is about to start. pristine
// means that the job's directory contains only submitted files.
func (d *Dirs) OpenStore(ctx context.Context, j Job, owner string, pristine bool) (string, error) {
	dir, uid := d.Path(j), -1
	var user *proc.User
	if j.User != nil {
		uid, user = j.User.UID, &proc.User{UID: uint32(j.User.UID), GID: uint32(j.User.GID)}
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %d", j.Cluster, owner, uid))
	path := filepath.Join(filepath.Dir(dir), fmt.Sprintf("%s%x", storePrefix, sum[:10]))
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	if err := chown(path, j.User); err != nil {
		return "", err
	}
	d.updateOrigin(j.Number, func(o *origin) {
		if o.Cluster == j.Cluster && *o != (origin{}) { // skip the root that the job does not use
			o.Store = filepath.Base(path)
		}
	})
	var submitted [][]byte
	if !pristine {
		var err error
		if submitted, err = d.submittedPaths(ctx, dir); err != nil {
			return "", err
		}
	}
	store, err := setupenv.Open(path)
	if err != nil {
		return "", err
	}
	defer store.Close()
	d.recycleClones(path, store) // the last job may have ended since the last sweep
	return path, user.Do(func() error { return store.SetSubmitted(filepath.Base(dir), submitted) })
}

// submittedPaths returns the paths that an environment build may use. If the submitted bundle was
// evicted from the cache, it returns the unchanged inputs and their parent directories instead.
func (d *Dirs) submittedPaths(ctx context.Context, dir string) ([][]byte, error) {
	var paths [][]byte
	for e, err := range unpack.Entries(ctx, []unpack.Part{d.cachedSubmit(dir)}) {
		if err != nil {
			paths = nil
		} else if !e.Mirrored {
			paths = append(paths, e.Path)
		}
	}
	if paths != nil {
		return paths, nil
	}
	created := map[string]bool{}
	for _, s := range UseOf(dir).Given {
		created[string(s.Path)] = !s.Patched
	}
	paths, listed := [][]byte{}, map[string]bool{".": true}
	for name, err := range d.nonResults(ctx, dir, Selection{}) {
		if err != nil {
			return nil, err
		}
		if created[name] {
			continue
		}
		if name == gitDir && readOrigin(dir).Mirror != "" {
			continue
		}
		for ; !listed[name]; name = filepath.Dir(name) {
			paths, listed[name] = append(paths, []byte(name)), true
		}
	}
	return paths, nil
}

// StoreOf returns the path of the environment store for the job in dir, or "" without --setup.
func StoreOf(dir string) string { return readOrigin(dir).storeBeside(dir) }

func (o origin) storeBeside(dir string) string {
	if o.Store == "" {
		return ""
	}
	return filepath.Join(filepath.Dir(dir), o.Store)
}

// UseOf describes the environment used by the job in dir, or returns the zero value.
func UseOf(dir string) setupenv.Use { return readOrigin(dir).useIn(dir) }

func (o origin) useIn(dir string) setupenv.Use {
	store, err := setupenv.Open(o.storeBeside(dir))
	if err != nil {
		return setupenv.Use{}
	}
	defer store.Close()
	return store.UseOf(model.JobID(numberOf(dir)))
}

// withGiven is a baseline that also treats files provided by --setup builds as inputs.
type withGiven struct {
	baseline
	given submittedFiles
}

// addGiven extends base with the files that --setup added after the baseline was written.
func addGiven(base baseline, use setupenv.Use) baseline {
	if len(use.Given) == 0 {
		return base
	}
	both := &withGiven{baseline: base}
	for _, s := range use.Given {
		both.given.keys.add(submittedKey(s.Path, s.Size, s.Modified))
	}
	return both
}

func (b *withGiven) provenanceOf(path string, s stamp) provenance {
	from := b.baseline.provenanceOf(path, s)
	knownDir := s.mode&unix.S_IFMT == unix.S_IFDIR && from != written
	if knownDir || b.given.provenanceOf(path, s) != input {
		return from
	}
	return input
}

// eachStore calls do for each environment store in roots.
func eachStore(roots []string, do func(path string, store *setupenv.Store)) {
	for _, root := range roots {
		files, _ := os.ReadDir(root) // the root may not exist yet
		for _, file := range files {
			if !strings.HasPrefix(file.Name(), storePrefix) {
				continue
			}
			path := filepath.Join(root, file.Name())
			if store, err := setupenv.Open(path); err == nil {
				do(path, store)
				store.Close()
			}
		}
	}
}

// recycleClones reclaims the clones of ended jobs for the store at path, and keeps one per environment.
func (d *Dirs) recycleClones(path string, store *setupenv.Store) {
	store.RecycleClones(d.runs, func(clone string) { d.reclaim(path, store, clone) })
}

// reclaim moves a clone out of its job's directory, if that job has ended and has used the store at path.
func (d *Dirs) reclaim(path string, store *setupenv.Store, clone string) {
	job := setupenv.JobOf(clone)
	if _, valid := model.ParseJobID(job); !valid || d.runs(job) {
		return
	}
	if dir := filepath.Join(filepath.Dir(path), job); StoreOf(dir) == path {
		store.Reclaim(dir)
	}
}

// runs reports whether a job or a hold may still be using the named directory.
func (d *Dirs) runs(name string) bool {
	number, ok := model.ParseJobID(name)
	return ok && (d.InUse(number) || d.Unacked(number)) // a --keep hold starts only after the leader learns the outcome
}

// removeEnvironments removes environments that have been idle for at least unused, oldest first,
// while more returns true. Interrupted builds and clones are removed at any age, as are caches
// under disk pressure. The caller holds d.removing.
func (d *Dirs) removeEnvironments(ctx context.Context, roots []string, unused time.Duration, more func() bool) {
	type stored struct {
		setupenv.Environment
		store string
	}
	var all []stored
	eachStore(roots, func(path string, store *setupenv.Store) {
		for _, e := range store.Unused(d.runs) {
			e.Used = d.ages.Since(filepath.Join(path, e.Name), e.Used)
			underPressure := unused < cacheRetention
			if !e.Built || (e.IsCache() && underPressure) {
				e.Used = time.Time{}
			}
			if time.Since(e.Used) >= unused {
				all = append(all, stored{e, path})
			}
		}
	})
	slices.SortFunc(all, func(a, b stored) int { return a.Used.Compare(b.Used) })
	for _, e := range all {
		if ctx.Err() != nil || !more() {
			return
		}
		d.removeEnvironment(e.store, e.Name)
	}
}

func (d *Dirs) removeEnvironment(path, name string) {
	store, err := setupenv.Open(path)
	if err != nil {
		return
	}
	defer store.Close()
	temp, release := d.temporary(path)
	defer release()
	store.Withdraw(name, d.runs, func() {
		d.reclaim(path, store, name)
		if err = os.Rename(filepath.Join(path, name), temp); err != nil { // even a rename can fail on a full disk
			err = removeAll(filepath.Join(path, name))
		}
	})
	if err = errors.Join(err, removeAll(temp)); err != nil {
		d.Log.Warn("failed to remove an environment of --setup", "dir", filepath.Join(path, name), "err", err)
	}
}

// freeEnvironments removes idle environments until free space reaches goal.
func (r *relief) freeEnvironments(ctx context.Context, goal room.Space, unused time.Duration) {
	if r.short(goal) {
		r.removeEnvironments(ctx, r.roots, unused, func() bool { return r.short(goal) })
	}
}

// unusedSize is the space that some environments of a store use.
type unusedSize struct {
	of   string // their names, and when they were last used
	size room.Space
}

// unusedEnvironments returns the space that removing the idle environments in roots would free.
func (d *Dirs) unusedEnvironments(ctx context.Context, roots []string) (sum room.Space) {
	eachStore(roots, func(path string, store *setupenv.Store) {
		var now unusedSize
		var dirs []string
		for _, e := range store.Unused(d.runs) {
			now.of += fmt.Sprintln(e.Name, e.Used.UnixNano())
			dirs = append(dirs, filepath.Join(path, e.Name))
		}
		d.mu.Lock()
		last := d.unused[path]
		d.mu.Unlock()
		if last.of == now.of {
			sum = sum.Plus(last.size)
			return
		}
		now.size = sizeBelow(ctx, dirs...) // together, because they share files
		sum = sum.Plus(now.size)
		if ctx.Err() == nil {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.unused[path] = now
		}
	})
	return sum
}

// sweepStores removes old environments, and the records of jobs whose directories are gone. The
// caller holds d.removing.
func (d *Dirs) sweepStores(ctx context.Context) {
	roots := d.Roots()
	eachStore(roots[:], d.recycleClones)
	d.removeEnvironments(ctx, roots[:], cacheRetention, func() bool { return true })
	for _, root := range roots {
		present := map[string]bool{}
		for _, e := range d.list(root) {
			present[model.JobID(numberOf(e.path))] = true
		}
		eachStore([]string{root}, func(_ string, store *setupenv.Store) {
			exists := func(job string) bool { return present[job] || d.runs(job) || isDir(filepath.Join(root, job)) }
			store.Forget(exists, time.Now().Add(-cacheRetention))
		})
	}
}
