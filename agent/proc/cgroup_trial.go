package proc

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// trialPrefix must not begin with cgroupPrefix: an agent would count the process in such a cgroup as the
// survivor of a job, and keep devices out of the pool.
const trialPrefix = "rcd-trial-"

// MakeTrialCgroup creates and opens a cgroup with the device filter of a job, for a process that is no
// job. It is below the caller's own. remove closes it, and removes it unless it still has a process.
func MakeTrialCgroup(closed []DeviceNode) (dir *os.File, remove func(), err error) {
	own, err := ownCgroup()
	if err != nil {
		return nil, nil, err
	}
	path := filepath.Join(own, trialPrefix+rand.Text())
	if err := os.Mkdir(path, 0o755); err != nil {
		return nil, nil, fmt.Errorf("create a cgroup: %w", err)
	}
	if err = CloseDevices(path, closed); err == nil {
		dir, err = os.Open(path)
	}
	if err != nil {
		return nil, nil, errors.Join(err, unix.Rmdir(path))
	}
	return dir, func() { _ = errors.Join(dir.Close(), unix.Rmdir(path)) }, nil
}
