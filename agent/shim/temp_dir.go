package shim

import (
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/agent/container"
	"rcd/agent/proc"
	"rcd/internal/jobenv/hostenv"
)

// The agent creates the private directories with a job's TMPDIR and caches, and names them only in
// the job's host defaults. A field of Spec would make an earlier build reject the job.

// tempDirs returns these directories, sorted.
func (s Spec) tempDirs() []string {
	dirs := map[string]bool{}
	for _, value := range hostenv.In(s.Env) {
		dirs[hostenv.LeaseDirOf(value)] = true
		dirs[hostenv.CacheDirOf(value)] = true
	}
	delete(dirs, "")
	return slices.Sorted(maps.Keys(dirs))
}

// lockTempDirs keeps systemd-tmpfiles from removing the old files of a long job, until the call of
// unlock. The job can run without the locks.
func (s Spec) lockTempDirs() (unlock func()) {
	var unlocks []func()
	for _, dir := range s.tempDirs() {
		unlocks = append(unlocks, lockTempDir(dir))
	}
	return func() {
		for _, unlock := range unlocks {
			unlock()
		}
	}
}

func lockTempDir(dir string) (unlock func()) {
	if !strings.HasPrefix(dir, "/tmp/") && !strings.HasPrefix(dir, "/var/tmp/") {
		return func() {}
	}
	locked := make(chan *os.File, 1)
	err := proc.Respond(dir, launchTimeout, nil, func() error {
		file, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
		if err == nil {
			_ = unix.Flock(int(file.Fd()), unix.LOCK_SH|unix.LOCK_NB) // not all file systems can
			locked <- file
		}
		return err
	})
	if err != nil {
		return func() {}
	}
	return func() { _ = (<-locked).Close() }
}

func isRayDefault(name, value string) bool { return name == hostenv.RayTempEnv && value == "/tmp" }

// preferCachesOfImage drops the agent's variable for a cache if the image sets its own, which may
// contain compiled code. It does the same for RAY_TMPDIR.
func preferCachesOfImage(env map[string]string, image container.Image) {
	defaults := hostenv.In(env)
	for _, entry := range image.Env {
		if name, _, _ := strings.Cut(entry, "="); hostenv.CacheDirOf(defaults[name]) != "" || isRayDefault(name, defaults[name]) {
			delete(env, name)
			delete(defaults, name)
			defaults.Record(env)
		}
	}
}
