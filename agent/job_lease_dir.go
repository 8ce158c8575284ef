package agent

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"rcd/agent/config"
	"rcd/agent/proc"
	"rcd/agent/shim"
	"rcd/agent/tunnel"
	"rcd/model"
)

// Each lease has a directory while its first job runs:
//
//	/tmp/rc-ID        belongs to the agent, so that the user cannot redirect its writes
//	/tmp/rc-ID/run    belongs to the user of the jobs: the sockets of tmux and screen
//	/tmp/rc-ID/jobs   how to find the processes of the lease, for rcd forward and rcd sshd
//	/tmp/rc-ID/tmp    a link to TMPDIR, if that is too long for Ray
//
// With their default sockets, tmux and screen would join a server that another lease of the same user has
// started. Their commands would get the devices of that lease, and end with it.

// leaseDirOf returns the directory of the lease whose first job has a mark. Other users cannot predict it.
// It is not in TMPDIR, which may be a network share, or too long for the 107 bytes of a socket's path.
func leaseDirOf(mark string) string {
	sum := sha256.Sum256([]byte("directory of " + mark))
	return fmt.Sprintf("/tmp/rc-%x", sum[:8])
}

// leaseDir returns the directory of a job's lease.
func (a *agent) leaseDir(j *job) (string, error) {
	if j.hold == 0 {
		return leaseDirOf(j.mark), nil
	}
	mark, err := shim.MarkIn(a.dirOf(key{j.hold, j.lease})) // the record of the hold is kept while the job exists
	return leaseDirOf(mark), err
}

// enterLeaseDir creates the directory of a job's lease, and adds its variables to spec, unless the
// submitter has set them. A container has its own /tmp. A job can run without the directory.
func (a *agent) enterLeaseDir(j *job, spec *shim.Spec) {
	if spec.Kind != model.KindJob || spec.Image != "" {
		return
	}
	dir, err := a.leaseDir(j)
	run := filepath.Join(dir, "run")
	if err == nil {
		err = makeRunDir(dir, spec.User)
	}
	if err != nil {
		a.log.Warn("failed to create the directory of a lease; its tmux and screen are those of other leases", "job", j.job, "err", err)
		return
	}
	// tmux uses /tmp unless its directory exists. screen creates its own, and lists all files in it.
	for name, value := range map[string]string{"TMUX_TMPDIR": run, "SCREENDIR": filepath.Join(run, "screen")} {
		if _, own := spec.Env[name]; !own {
			spec.Env[name] = value
		}
	}
}

// openLeaseDir creates the directory of a lease if necessary. Once it is removed, any user can create another
// one with its name, so all writes must use the result and not the path.
func openLeaseDir(path string) (*os.Root, error) {
	if err := os.Mkdir(path, 0o711); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	opened, errOpened := root.Stat(".")
	named, errNamed := os.Lstat(path) // OpenRoot follows a link
	if err = cmp.Or(errOpened, errNamed); err == nil {
		if !os.SameFile(opened, named) || int(opened.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
			err = fmt.Errorf("another user has created %s", path)
		} else {
			err = root.Chmod(".", 0o711) // whatever the umask is
		}
	}
	if err != nil {
		return nil, errors.Join(err, root.Close())
	}
	return root, nil
}

// makeRunDir creates the directory for the sockets of a user; nil is the agent's.
func makeRunDir(dir string, u *proc.User) error {
	root, err := openLeaseDir(dir)
	if err != nil {
		return err
	}
	if err = root.Mkdir("run", 0o700); err == nil || errors.Is(err, fs.ErrExist) {
		err = root.Chmod("run", 0o700)
	}
	if err == nil && u != nil {
		err = root.Lchown("run", int(u.UID), int(u.GID))
	}
	return errors.Join(err, root.Close())
}

// tempLink is the name of the link to TMPDIR in the directory of a lease.
const tempLink = "tmp"

// linkTempDir creates that link, unless an earlier job of the lease has.
func linkTempDir(dir, temp string) error {
	root, err := openLeaseDir(dir)
	if err != nil {
		return err
	}
	if err = root.Symlink(temp, tempLink); errors.Is(err, fs.ErrExist) {
		err = nil
	}
	return errors.Join(err, root.Close())
}

// informOwnProgram adds the variables that rcd forward and rcd sshd need about their lease.
func (a *agent) informOwnProgram(j *job, spec *shim.Spec) {
	outer, err := shim.Load(a.dirOf(key{j.hold, j.lease}))
	if err == nil && outer.Kind == model.KindHold && outer.HeldAfter == 0 && a.config.DeviceRunAs(j.devices[0]) == config.RunAsSubmitter {
		spec.Env[tunnel.ClientPlaceEnv] = "1"
	}
	a.listing.Lock()
	defer a.listing.Unlock()
	if path := a.listLeaseJobs(j, nil, spec.User); path != "" {
		spec.Env[tunnel.JobsEnv] = path
	}
}

// listLeaseJobs writes the list of the jobs of a lease, and returns its path; "" if there is none. started is
// the shim of j, or nil. The caller holds listing until j has its handle.
func (a *agent) listLeaseJobs(j *job, started *shim.Handle, u *proc.User) string {
	var handles []*shim.Handle
	if started != nil {
		handles = append(handles, started)
	}
	a.mu.Lock()
	for _, other := range a.jobs {
		if other.lease == j.lease && other.handle != nil && other.outcome == nil {
			handles = append(handles, other.handle)
		}
	}
	a.mu.Unlock()
	var trees []proc.Target
	for _, h := range handles {
		trees = append(trees, membersOf(h))
	}
	dir, err := a.leaseDir(j)
	if err == nil {
		err = writeTrees(dir, trees, u)
	}
	if err != nil {
		a.log.Warn("failed to list the jobs of a lease; rc forward may not find their ports", "job", j.job, "err", err)
		return ""
	}
	return filepath.Join(dir, "jobs")
}

// membersOf returns a job as proc.Members needs it.
func membersOf(h *shim.Handle) proc.Target {
	tree := h.Tree()
	if h.Spec().Container == nil {
		tree.Marks = nil
	}
	return tree
}

// writeTrees replaces the file jobs, which only a user can read. It is not synced: no job survives a power cut.
func writeTrees(dir string, trees []proc.Target, u *proc.User) error {
	root, err := openLeaseDir(dir)
	if err != nil {
		return err
	}
	const next = "jobs.tmp"
	text, err := json.Marshal(trees)
	if err == nil {
		err = root.WriteFile(next, text, 0o600)
	}
	if err == nil && u != nil {
		err = root.Lchown(next, int(u.UID), int(u.GID))
	}
	if err == nil {
		err = root.Rename(next, "jobs")
	}
	return errors.Join(err, root.Close())
}

// leaveLeaseDir removes the directory of a lease at the end of its first job, and of each job that ends
// later, which may have created it again. It does not wait, because the user may have filled it.
func (a *agent) leaveLeaseDir(j *job) {
	a.mu.Lock()
	continues := j.hold != 0 && a.jobs[key{j.hold, j.lease}].continues()
	a.mu.Unlock()
	if continues {
		return
	}
	if j.hold != 0 && j.handle == nil { // without a handle, the data directory may hang
		return
	}
	dir, err := a.leaseDir(j)
	if err != nil {
		return
	}
	a.wait.Go(func() {
		if err := removeLeaseDir(dir); err != nil {
			a.log.Warn("failed to remove the directory of a lease", "job", j.job, "err", err)
		}
	})
}

// removeLeaseDir is os.RemoveAll that lists nothing if the directory was not used, as by most jobs.
func removeLeaseDir(dir string) error {
	// Another user may have created a link with its name, see openLeaseDir.
	if fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0); err == nil {
		_ = unix.Unlinkat(fd, "run", unix.AT_REMOVEDIR)
		_ = unix.Close(fd)
	}
	return os.RemoveAll(dir)
}

// continues reports whether the processes of a job have not ended. The caller holds mu.
func (j *job) continues() bool { return j != nil && j.state < jobStopping }
