package runner

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"rcd/internal/jobenv/hostenv"
)

// privateDir is a temporary directory that only the account of the job can enter. It has links to this program
// with the names of the commands, so that a job needs no installation and never reaches a real Slurm.
type privateDir struct {
	path string
	lock *os.File // systemd-tmpfiles removes old files, but not from a locked directory
}

// newPrivateDir creates the directory with a script, unless that is empty. A full disk can still have room for
// directories and links, so the script decides where it is, too.
func newPrivateDir(script []byte) (*privateDir, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	// The agent removes TMUX_TMPDIR and the directory above TMPDIR with the lease, also after SIGKILL,
	// and a script that deletes its TMPDIR affects neither. A container has no TMUX_TMPDIR. /dev/shm is
	// for an image without /tmp.
	parents := []string{os.Getenv("TMUX_TMPDIR"), hostenv.LeaseDirOf(os.TempDir()), os.TempDir(), "/dev/shm"}
	parents = slices.DeleteFunc(parents, func(dir string) bool { return dir == "" })
	var first error
	for _, parent := range parents {
		d := &privateDir{}
		// The dot hides it from the rm -rf $TMPDIR/* of a script.
		if d.path, err = os.MkdirTemp(parent, ".rc-slurm-"); err == nil {
			if err = d.fill(program, script); err == nil {
				return d, nil
			}
			d.remove()
		}
		if first == nil {
			first = err
		}
	}
	return nil, fmt.Errorf("create a temporary directory: %w; ask an operator to check /tmp on the host", first)
}

func (d *privateDir) fill(program string, script []byte) (err error) {
	if d.lock, err = os.Open(d.path); err != nil {
		return err
	}
	_ = syscall.Flock(int(d.lock.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) // not all file systems can
	err = os.Mkdir(d.bin(), 0o700)
	for _, name := range append([]string{"rc"}, Commands...) {
		err = errors.Join(err, os.Symlink(program, filepath.Join(d.bin(), name)))
	}
	if err != nil || len(script) == 0 {
		return err
	}
	// Scripts start themselves as tasks. The file cannot be busy then, because this process has not forked yet.
	return os.WriteFile(d.script(), script, 0o700)
}

// script is the path of the script.
func (d *privateDir) script() string { return filepath.Join(d.path, "slurm_script") }

// bin is the directory of the links. They work also if it is mounted with noexec.
func (d *privateDir) bin() string { return filepath.Join(d.path, "bin") }

func (d *privateDir) remove() {
	_ = os.RemoveAll(d.path) // it ends with the lease or the container anyway
	_ = d.lock.Close()
}
