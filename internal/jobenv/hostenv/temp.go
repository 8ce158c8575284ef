package hostenv

import (
	"path"
	"strings"
	"time"
)

// KeepModels is how long a model stays in the TMPDIR of an ended lease, as input files do.
const KeepModels = 7 * 24 * time.Hour

// RayTempEnv replaces TMPDIR for Ray.
const RayTempEnv = "RAY_TMPDIR"

// The variables with which sbatch and srun describe the temporary directory of a job to its hosts.
// An agent of an earlier release ignores them.
const (
	// TempParentEnv is the submitter's TMPDIR, in which the job should get its directory. It is
	// set, possibly to "", unless the submitter has chosen TMPDIR with --export.
	TempParentEnv = "RC_TMPDIR_PARENT"
	// TempSeedEnv is a random value, from which all hosts of a job derive the same name. A script
	// expands $TMPDIR on its own host, as in srun cp data $TMPDIR.
	TempSeedEnv = "RC_TMPDIR_SEED"
)

// The names of the private directories that the agent creates among a host's temporary files.
const (
	// LeaseDirPrefix and LeaseDirDigits hexadecimal digits name the directory that contains a
	// lease's TMPDIR.
	LeaseDirPrefix = "rc-"
	LeaseDirDigits = 12
	// CacheDirPrefix and a user ID begin the name of the directory with an account's caches.
	CacheDirPrefix = "rc-cache-"
)

// LeaseDirOf returns the private directory of a lease that is or contains a file, or "".
func LeaseDirOf(file string) string {
	return enclosing(file, func(name string) bool {
		id, ok := strings.CutPrefix(name, LeaseDirPrefix)
		return ok && len(id) == LeaseDirDigits && strings.Trim(id, "0123456789abcdef") == ""
	})
}

// CacheDirOf returns the directory with an account's caches that is or contains a file, or "".
func CacheDirOf(file string) string {
	return enclosing(file, func(name string) bool {
		id, ok := strings.CutPrefix(name, CacheDirPrefix)
		return ok && id != "" && strings.Trim(id, "0123456789-") == ""
	})
}

func enclosing(file string, matches func(name string) bool) string {
	for dir := path.Clean(file); path.IsAbs(dir) && dir != "/"; dir = path.Dir(dir) {
		if matches(path.Base(dir)) {
			return dir
		}
	}
	return ""
}
