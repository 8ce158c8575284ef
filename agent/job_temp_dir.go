package agent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"rcd/agent/config"
	"rcd/agent/fileserver"
	"rcd/agent/proc"
	"rcd/agent/samepath"
	"rcd/agent/script"
	"rcd/agent/shim"
	"rcd/agent/tempdir"
	"rcd/internal/jobenv/hostenv"
	"rcd/internal/text/slashpath"
	"rcd/model"
	"rcd/wire"
)

// The jobs of a lease share a private TMPDIR, see package tempdir. Its variables are recorded as
// host defaults, so sbatch and srun pass them to no other job or host.

const (
	tempDirEnv = "TMPDIR"
	// tempRecordsDir, in the data directory, has the records of tempdir.Store.
	tempRecordsDir = "temp-dirs"
	// handOverTime is how long the directory of a failed job with --keep waits for the order of its
	// hold, after the leader has the outcome. The leader sends it right away, if there is a hold.
	handOverTime = time.Minute
	// removalRetry is the pause after a failed removal, which usually needs a repair of the host.
	removalRetry = 10 * time.Minute
	// maxRayTempBytes leaves room in the 107 bytes of a socket's path for what Ray adds:
	// /ray/session_DATE_TIME_MICROSECONDS_PID/sockets/plasma_store.
	maxRayTempBytes = 107 - 68
	// memoryTempDir is the last resort for a parent, because its files use memory.
	memoryTempDir = "/dev/shm"
)

// systemTempDirs are the parents if the job and the host choose none that is suitable.
var systemTempDirs = []string{"/tmp", "/var/tmp", memoryTempDir}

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
// is errKilled or a *startError.
func (a *agent) enterTempDir(j *job, spec *shim.Spec, ordered *wire.StartJob, as config.Account) error {
	_, ownTemp := ordered.Env[tempDirEnv]
	d, found := a.tempDirs.Of(j.lease)
	switch {
	case spec.Kind == model.KindCopy, j.hold != 0 && !found, j.hold == 0 && ownTemp:
		return nil
	case ordered.HeldAfter != 0:
		d, found = a.tempDirs.TakeOver(ordered.HeldAfter, j.ref(), as.User)
	}
	var place tempdir.Place
	var err error
	if !found {
		d, err = a.createTempDir(j, spec, ordered, as)
	}
	origin, timeout := model.OriginHost, diskTimeout
	if j.hold != 0 {
		timeout = script.FileTimeout
	}
	if err == nil {
		origin = model.OriginJob // an earlier job of the lease may have damaged it
		place, err = awaitPlace(d, as.User, timeout, j.cancel)
	}
	a.mu.Lock()
	killed := j.killing.Reason != ""
	a.mu.Unlock()
	switch {
	case err == nil:
	case j.hold == 0 && killed:
		return errKilled
	case j.hold == 0:
		return a.notLaunched(j, err, origin)
	case !ownTemp: // the user may need this job to investigate
		a.log.Warn("a job starts without the temporary directory of its lease", "job", j.job, "err", err)
		spec.Warnings = append(spec.Warnings, fmt.Sprintf("TMPDIR is unset: %v", err))
		defaults := hostenv.In(spec.Env)
		delete(defaults, tempDirEnv) // the host's is probably on the same file system
		delete(spec.Env, tempDirEnv)
		defaults.Record(spec.Env)
	}
	if spec.Image != "" && place.NoExec { // torch.compile would fail, but works in the container's own /tmp
		place = tempdir.Place{}
	}
	setTempVariables(spec, place, ownTemp)
	a.shortenTempForRay(j, spec)
	return nil
}

// shortenTempForRay sets RAY_TMPDIR if rc's TMPDIR is too long for Ray, unless the submitter or the
// host has set it. The value is a link to TMPDIR, because Ray also spills large objects there. A container
// cannot see the link, but has a /tmp of its own.
func (a *agent) shortenTempForRay(j *job, spec *shim.Spec) {
	defaults := hostenv.In(spec.Env)
	dir, err := a.leaseDir(j)
	short := filepath.Join(dir, tempLink)
	if defaults.Has(hostenv.RayTempEnv, short) && spec.Env[hostenv.RayTempEnv] == short { // of the job that this one runs inside
		delete(spec.Env, hostenv.RayTempEnv)
		delete(defaults, hostenv.RayTempEnv)
		defaults.Record(spec.Env)
	}
	temp := spec.Env[tempDirEnv]
	if _, chosen := spec.Env[hostenv.RayTempEnv]; chosen || len(temp) <= maxRayTempBytes || !defaults.Has(tempDirEnv, temp) {
		return
	}
	if spec.Image != "" {
		short = "/tmp"
	} else if err == nil {
		err = linkTempDir(dir, temp)
	}
	if err != nil {
		a.log.Warn("failed to create a short path to the temporary directory of a job; Ray cannot start", "job", j.job, "err", err)
		return
	}
	spec.Env[hostenv.RayTempEnv], defaults[hostenv.RayTempEnv] = short, short
	defaults.Record(spec.Env)
}

// awaitPlace is d.Enter, unless its file system hangs.
func awaitPlace(d tempdir.Dir, u *proc.User, timeout time.Duration, cancel <-chan struct{}) (tempdir.Place, error) {
	name := "the temporary directory " + d.Path
	var place tempdir.Place // read only if the call has returned
	err := proc.Respond(name, timeout, cancel, func() (err error) {
		place, err = d.Enter(u)
		return err
	})
	switch {
	case errors.Is(err, proc.ErrNoResponse):
		return tempdir.Place{}, noResponse(name)
	case err != nil:
		return tempdir.Place{}, fmt.Errorf("temporary directory: %w; start a new job or hold", err)
	}
	return place, nil
}

// awaitCreation calls create, unless its file system hangs. It removes a directory that arrives too late.
func (a *agent) awaitCreation(u *proc.User, cancel <-chan struct{}, create func() (tempdir.Dir, error)) (tempdir.Dir, error) {
	const name = "the temporary directory"
	created := make(chan tempdir.Dir, 1)
	err := proc.Respond(name, diskTimeout, cancel, func() error {
		d, err := create()
		created <- d
		return err
	})
	if !errors.Is(err, proc.ErrNoResponse) {
		return <-created, err
	}
	a.wait.Go(func() {
		select {
		case d := <-created:
			if a.tempDirs.Withdraw(d) {
				a.removeTempDir(d, u)
			}
		case <-a.ctx.Done(): // the next agent finds its record
		}
	})
	return tempdir.Dir{}, noResponse(name)
}

// createTempDir creates the directory of a lease in the first suitable parent. It adds a warning to
// spec if the user would expect the files on another disk.
func (a *agent) createTempDir(j *job, spec *shim.Spec, start *wire.StartJob, as config.Account) (tempdir.Dir, error) {
	var seed string
	if random := start.Env[hostenv.TempSeedEnv]; random != "" {
		seed = fmt.Sprint(random, " ", start.Job-uint64(start.Rank), " ", start.Attempt)
	}
	ctx, cancel := a.contextOf(j)
	defer cancel()
	var chosenErr, systemErr error // about the first parent of each kind
	for _, parent := range a.tempParents(start, as) {
		var d tempdir.Dir
		missing, err := a.checkTempParent(ctx, parent.Path, start, as.User)
		if err == nil {
			d, err = a.awaitCreation(as.User, j.cancel, func() (tempdir.Dir, error) { return a.tempDirs.Create(j.ref(), as.User, parent.Parent, seed) })
		}
		switch {
		case err == nil:
			spec.Warnings = append(spec.Warnings, tempWarnings(parent.Path, chosenErr, systemErr)...)
			return d, nil
		case errors.Is(err, proc.ErrNoResponse), ctx.Err() != nil: // a canceled check says nothing about the parent
			return d, err
		case errors.Is(err, tempdir.ErrNameTaken): // the job's script would write to the other user's directory
			return d, refusedError{fmt.Errorf("%w; submit the job again", err), model.RefusalDirectory}
		case parent.chosen && !missing && isOtherTempDisk(parent.Path):
			chosenErr = cmp.Or(chosenErr, err)
		case slices.Contains(systemTempDirs, parent.Path):
			systemErr = cmp.Or(systemErr, err)
		}
		a.log.Info("the temporary directory of a job needs another parent", "job", j.job, "dir", parent.Path, "err", err)
	}
	return tempdir.Dir{}, fmt.Errorf("create a temporary directory: %w; ask an operator to check /tmp on the host", systemErr)
}

// tempWarnings returns the line, if any, for a job whose directory is in parent after these errors.
func tempWarnings(parent string, chosenErr, systemErr error) []string {
	switch {
	case parent == memoryTempDir && systemErr != nil:
		return []string{fmt.Sprintf("TMPDIR is in %s, so its files use memory: %v; ask an operator to check /tmp on the host", parent, systemErr)}
	case chosenErr != nil:
		return []string{fmt.Sprintf("TMPDIR is in %s instead of the requested directory: %v", parent, chosenErr)}
	}
	return nil
}

// isOtherTempDisk reports whether a user may have chosen a parent for its disk, unlike a directory
// in /tmp or that of another job.
func isOtherTempDisk(path string) bool {
	path = filepath.Clean(path)
	return hostenv.LeaseDirOf(path) == "" && !slashpath.Within(path, "/tmp") && !slashpath.Within(path, "/var/tmp")
}

// tempParent is a candidate for the parent of a lease's directory.
type tempParent struct {
	tempdir.Parent
	chosen bool // by the submitter or the host's env
}

// tempParents returns the places for the directory of a lease, the preferred one first.
func (a *agent) tempParents(start *wire.StartJob, as config.Account) []tempParent {
	settings := a.settings()
	ofHost := settings.JobEnv(as, "")[tempDirEnv]
	// The first account to create a shared directory would lock out all others.
	perUser := ofHost != settings.JobEnv(config.Account{}, "")[tempDirEnv]
	parents := []tempParent{
		{Parent: tempdir.Parent{Path: start.Env[hostenv.TempParentEnv], Create: true}, chosen: true},
		{Parent: tempdir.Parent{Path: ofHost, Create: perUser}, chosen: true},
		{Parent: tempdir.Parent{Path: os.Getenv(tempDirEnv)}},
	}
	for _, dir := range systemTempDirs {
		parents = append(parents, tempParent{Parent: tempdir.Parent{Path: dir}})
	}
	return slices.DeleteFunc(parents, func(p tempParent) bool { return p.Path == "" })
}

// checkTempParent returns an error if a job cannot reach a parent. missing: the host has no such
// directory, although it may be possible to create it.
func (a *agent) checkTempParent(ctx context.Context, path string, start *wire.StartJob, u *proc.User) (missing bool, _ error) {
	switch {
	case !filepath.IsAbs(path):
		return true, fmt.Errorf("%q is not an absolute path", path)
	case !slices.Contains(systemTempDirs, path) && isCoveredByMirror(filepath.Clean(path), start):
		return false, fmt.Errorf("%q is in the job's project or one of its volumes", path)
	}
	return a.checkTempMount(ctx, path, u)
}

// isCoveredByMirror reports whether a job sees its project or a volume instead of a path of the host.
func isCoveredByMirror(path string, start *wire.StartJob) bool {
	if start.Mirror == nil {
		return false
	}
	project := model.HostPath(start.Mirror.Path)
	covers := func(v model.Volume) bool { return slashpath.Within(path, samepath.Volume{Path: v.Path}.Point(project)) }
	return slashpath.Within(path, project) || slices.ContainsFunc(start.Volumes, covers)
}

// checkTempMount returns an error unless the file system of a path is mounted and responds. It waits
// for that. missing is as in checkTempParent.
func (a *agent) checkTempMount(ctx context.Context, path string, u *proc.User) (missing bool, _ error) {
	if slices.Contains(systemTempDirs, path) { // spares most jobs the check
		return false, nil
	}
	found, err := a.mounts.Check(ctx, fileserver.Request{User: u, Path: path})
	switch {
	case err != nil:
		return false, err
	case found.State == fileserver.Unresponsive, found.State == fileserver.Unmounted:
		return false, fmt.Errorf("the file system of %q is not mounted or does not respond", path)
	}
	return !found.Exists, nil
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
	if !a.awaitNoJob(func(j *job) bool {
		awaitsLeader := mayBeKept && j.key == key{d.Job, d.Lease} // it is listed until the leader has the outcome
		return awaitsLeader || (j.lease == d.Lease && j.outcome == nil)
	}) {
		return
	}
	if mayBeKept {
		select {
		case <-time.After(a.handOverTime):
		case <-a.ctx.Done():
			return
		}
	}
	// A hold takes the directory over only after its devices are free and on_acquire has run.
	if a.awaitNoJob(func(j *job) bool { return j.heldAfter == d.Job && j.outcome == nil }) && a.tempDirs.Withdraw(d) {
		a.removeTempDir(d, u)
	}
}

// awaitNoJob waits until no job matches. It returns false if the agent stops first. matches runs
// with mu held.
func (a *agent) awaitNoJob(matches func(*job) bool) bool {
	for {
		a.mu.Lock()
		wake, found := a.wake, slices.ContainsFunc(slices.Collect(maps.Values(a.jobs)), matches)
		a.mu.Unlock()
		if !found {
			return true
		}
		select {
		case <-wake:
		case <-a.ctx.Done():
			return false
		}
	}
}

// removeTempDir tries to remove a directory, except for its models, until it succeeds or the agent
// stops, which does not wait for a file system that hangs. The next agent then continues.
func (a *agent) removeTempDir(d tempdir.Dir, u *proc.User) {
	for {
		_, err := a.checkTempMount(a.ctx, filepath.Dir(d.Path), u)
		if err == nil {
			err = proc.Respond(d.Path, math.MaxInt64, a.ctx.Done(), func() error { return a.tempDirs.Clean(a.ctx, d, u) })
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
// once their jobs have ended, because no agent may run again. Models stay for the next agent.
func drainTempDirs(ctx context.Context, dataDir string, log *slog.Logger) (remove func()) {
	var store tempdir.Store
	_ = store.Load(filepath.Join(dataDir, tempRecordsDir)) // killJobs reports a directory that it cannot read
	return func() {
		for _, d := range store.All() {
			err := proc.Respond(d.Path, diskTimeout, ctx.Done(), func() error { return store.Clean(ctx, d, nil) })
			if err != nil && log != nil {
				log.Warn("failed to remove the temporary directory of a job", "job", d.Job, "dir", d.Path, "err", err)
			}
		}
	}
}
