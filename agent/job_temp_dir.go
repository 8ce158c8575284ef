package agent

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"rcd/agent/config"
	"rcd/agent/internal/fileserver"
	"rcd/agent/internal/samepath"
	"rcd/agent/internal/tempdir"
	"rcd/agent/proc"
	"rcd/agent/shim"
	"rcd/internal/hostenv"
	"rcd/model"
	"rcd/wire"
)

// The jobs of a lease share a private TMPDIR, see package tempdir. Its variables are recorded as
// host defaults, so sbatch and srun pass them to no other job or host.

const (
	tempDirEnv = "TMPDIR"
	// tempRecordsDir, in the data directory, has the records of tempdir.Store.
	tempRecordsDir = "temp-dirs"
	// handOverTime is how long the directory of a failed job with --keep waits for its hold, after the
	// leader has the outcome. The leader orders the hold right away, if there is one.
	handOverTime = time.Minute
	// removalRetry is the pause after a failed removal, which usually needs a repair of the host.
	removalRetry = 10 * time.Minute
)

// systemTempDirs are the parents if the job and the host choose none that is suitable.
var systemTempDirs = []string{"/tmp", "/var/tmp", "/dev/shm"}

// tempCaches are the caches that programs keep in TMPDIR by default, with the variables that move
// them. Otherwise each job would compile or download their contents again.
var tempCaches = map[string]string{
	"TORCHINDUCTOR_CACHE_DIR": "torchinductor", // torch.compile, with its Triton kernels
	"CUTE_DSL_CACHE_DIR":      "cutlass",
	"DATA_GYM_CACHE_DIR":      "tiktoken", // TIKTOKEN_CACHE_DIR takes precedence
	"TFHUB_CACHE_DIR":         "tfhub",
}

// enterTempDir gives a job the temporary directory of its lease, which the first job creates. A
// lease has none if that job has its own TMPDIR, or if an earlier release has started it. The error
// is a *startError.
func (a *agent) enterTempDir(j *job, spec *shim.Spec, ordered *wire.StartJob, as config.Account) error {
	_, ownTemp := ordered.Env[tempDirEnv]
	d, found := a.tempDirs.Of(j.lease)
	switch {
	case spec.Kind == model.KindCopy, j.hold != 0 && !found, j.hold == 0 && ownTemp:
		return nil
	case ordered.HeldAfter != 0:
		d, found = a.tempDirs.TakeOver(ordered.HeldAfter, j.ref(), as.User)
	}
	if !found {
		var err error
		if d, err = a.createTempDir(j, ordered, as); err != nil {
			return a.notLaunched(j, err, model.OriginHost)
		}
	}
	place, err := awaitTempDir(func() (tempdir.Place, error) { return d.Enter(as.User) })
	if err != nil { // an earlier job of the lease may have damaged it
		return a.notLaunched(j, fmt.Errorf("temporary directory: %w; start a new job or hold", err), model.OriginJob)
	}
	if spec.Image != "" && place.NoExec { // torch.compile would fail, but works in the container's own /tmp
		place = tempdir.Place{}
	}
	setTempVariables(spec, place, ownTemp)
	return nil
}

// awaitTempDir calls f, unless its file system hangs.
func awaitTempDir[T any](f func() (T, error)) (result T, err error) {
	const name = "the temporary directory"
	done := make(chan T, 1)
	err = proc.Respond(name, diskTimeout, nil, func() error {
		result, err := f()
		done <- result
		return err
	})
	if errors.Is(err, proc.ErrNoResponse) {
		return result, noResponse(name)
	}
	return <-done, err
}

// createTempDir creates the directory of a lease in the first suitable parent.
func (a *agent) createTempDir(j *job, start *wire.StartJob, as config.Account) (d tempdir.Dir, err error) {
	var seed string
	if random := start.Env[hostenv.TempSeedEnv]; random != "" {
		seed = fmt.Sprint(random, " ", start.Job-uint64(start.Rank), " ", start.Attempt)
	}
	for _, parent := range a.tempParents(start, as) {
		if !a.isMounted(parent.Path, as.User) {
			continue
		}
		d, err = awaitTempDir(func() (tempdir.Dir, error) { return a.tempDirs.Create(j.ref(), as.User, parent, seed) })
		switch {
		case err == nil, errors.Is(err, proc.ErrNoResponse):
			return d, err
		case errors.Is(err, tempdir.ErrNameTaken): // the job's script would write to the other user's directory
			return d, refusedError{fmt.Errorf("%w; submit the job again", err), model.RefusalDirectory}
		}
		a.log.Info("the temporary directory of a job needs another parent", "job", j.job, "err", err)
	}
	return d, fmt.Errorf("create a temporary directory: %w; ask an operator to check /tmp on the host", err)
}

// tempParents returns the places for the directory of a lease, the preferred one first.
func (a *agent) tempParents(start *wire.StartJob, as config.Account) []tempdir.Parent {
	parents := []tempdir.Parent{
		{Path: start.Env[hostenv.TempParentEnv], Create: true},
		{Path: a.settings().JobEnv(as, "")[tempDirEnv], Create: true},
		{Path: os.Getenv(tempDirEnv)},
	}
	parents = slices.DeleteFunc(parents, func(p tempdir.Parent) bool {
		return !filepath.IsAbs(p.Path) || isCoveredByMirror(filepath.Clean(p.Path), start)
	})
	for _, dir := range systemTempDirs {
		parents = append(parents, tempdir.Parent{Path: dir})
	}
	return parents
}

// isCoveredByMirror reports whether a job sees its project or a volume instead of a path of the host.
func isCoveredByMirror(path string, start *wire.StartJob) bool {
	if start.Mirror == nil {
		return false
	}
	project := model.HostPath(start.Mirror.Path)
	covers := func(v model.Volume) bool { return samepath.Within(path, samepath.Volume{Path: v.Path}.Point(project)) }
	return samepath.Within(path, project) || slices.ContainsFunc(start.Volumes, covers)
}

// isMounted reports whether the file system of a path is mounted and responds. It waits for that.
func (a *agent) isMounted(path string, u *proc.User) bool {
	if slices.Contains(systemTempDirs, path) { // spares most jobs the check
		return true
	}
	found, err := a.mounts.Check(a.ctx, fileserver.Request{User: u, Path: path})
	return err == nil && found.State != fileserver.Unresponsive && found.State != fileserver.Unmounted
}

// setTempVariables sets TMPDIR, unless it is the job's own, and each variable for a cache that
// neither the submitter nor the host has set.
func setTempVariables(spec *shim.Spec, place tempdir.Place, ownTemp bool) {
	defaults := hostenv.In(spec.Env)
	set := func(name, value string) { spec.Env[name], defaults[name] = value, value }
	if place.Temp != "" && !ownTemp {
		set(tempDirEnv, place.Temp)
	}
	for name, dir := range tempCaches {
		if hostenv.CacheDirOf(defaults[name]) != "" { // of the job that this one runs inside
			delete(spec.Env, name)
			delete(defaults, name)
		}
		if spec.Image != "" { // compiled code may need the libraries of its image
			sum := sha256.Sum256([]byte(spec.Image))
			dir = fmt.Sprintf("%s-%x", dir, sum[:6])
		}
		if _, chosen := spec.Env[name]; !chosen && place.Cache != "" {
			set(name, filepath.Join(place.Cache, dir))
		}
	}
	defaults.Record(spec.Env)
}

// leaveTempDir arranges the removal of a lease's directory at the end of its first job. It does not
// wait, because the user may have filled the directory.
func (a *agent) leaveTempDir(j *job, o model.Outcome) {
	d, found := a.tempDirs.Of(j.lease)
	if !found || j.hold != 0 {
		return
	}
	var spec shim.Spec
	if j.handle != nil {
		spec = j.handle.Spec()
	}
	succeeded := o.End == model.EndExited && o.ExitCode != nil && *o.ExitCode == 0 && o.Reason == ""
	mayBeKept := spec.KeepS != 0 && o.Origin == model.OriginJob && !succeeded
	a.wait.Go(func() { a.removeAfterLease(d, spec.User, mayBeKept) })
}

// adoptTempDirs arranges the removal of the directories whose jobs have ended while no agent ran, as
// during a reboot. Call it after adopt, and before the first order.
func (a *agent) adoptTempDirs() {
	for _, d := range a.tempDirs.All() {
		k := key{d.Job, d.Lease}
		a.mu.Lock()
		first := a.jobs[k]
		runs := first != nil && first.outcome == nil
		a.mu.Unlock()
		if runs {
			continue
		}
		spec, err := shim.Load(a.dirOf(k))
		if !errors.Is(err, shim.ErrNoJob) {
			a.wait.Go(func() { a.removeAfterLease(d, spec.User, spec.KeepS != 0) })
		} else if a.tempDirs.Withdraw(d) { // now, because the leader may order the job again
			a.wait.Go(func() { a.removeTempDir(d, nil) })
		}
	}
}

// removeAfterLease waits until all jobs of a lease have ended, and removes its directory unless the
// hold of a failed job takes it over. It returns early when the agent stops.
func (a *agent) removeAfterLease(d tempdir.Dir, u *proc.User, mayBeKept bool) {
	for {
		a.mu.Lock()
		wake, waits := a.wake, mayBeKept && a.jobs[key{d.Job, d.Lease}] != nil // until the leader has the outcome
		for _, j := range a.jobs {
			if j.lease == d.Lease && j.outcome == nil {
				waits = true
			}
		}
		a.mu.Unlock()
		if !waits {
			break
		}
		select {
		case <-wake:
		case <-a.ctx.Done():
			return
		}
	}
	if mayBeKept {
		select {
		case <-time.After(a.handOverTime):
		case <-a.ctx.Done():
			return
		}
	}
	if a.tempDirs.Withdraw(d) {
		a.removeTempDir(d, u)
	}
}

// removeTempDir tries to remove a directory until it succeeds or the agent stops, which does not wait
// for a file system that hangs. The next agent then continues.
func (a *agent) removeTempDir(d tempdir.Dir, u *proc.User) {
	for {
		err := errors.New("its file system is not mounted or does not respond")
		if a.isMounted(filepath.Dir(d.Path), u) {
			err = proc.Respond(d.Path, math.MaxInt64, a.ctx.Done(), func() error { return a.tempDirs.Remove(a.ctx, d, u) })
		}
		if err == nil || a.ctx.Err() != nil {
			return
		}
		a.log.Warn("failed to remove the temporary directory of a job; trying again later", "job", d.Job, "dir", d.Path, "err", err)
		select {
		case <-time.After(removalRetry):
		case <-a.ctx.Done():
			return
		}
	}
}

// drainTempDirs lists the directories in a data directory, and returns a function that removes them
// once their jobs have ended. There may be no agent again that would.
func drainTempDirs(ctx context.Context, dataDir string, log *slog.Logger) (remove func()) {
	var store tempdir.Store
	_ = store.Load(filepath.Join(dataDir, tempRecordsDir)) // killJobs reports a directory that it cannot read
	return func() {
		for _, d := range store.All() {
			err := proc.Respond(d.Path, diskTimeout, ctx.Done(), func() error { return store.Remove(ctx, d, nil) })
			if err != nil && log != nil {
				log.Warn("failed to remove the temporary directory of a job", "job", d.Job, "dir", d.Path, "err", err)
			}
		}
	}
}
