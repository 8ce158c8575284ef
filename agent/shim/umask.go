package shim

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"rcd/agent/container"
	"rcd/agent/peruser"
	"rcd/model"
)

// ownUmask returns the bits of Spec.OwnUmask. It omits the owner's bits, without which rc's helper
// programs could not use the directories that they create for the job.
func (s Spec) ownUmask() (bits int, ok bool) {
	bits, ok = s.OwnUmask.Bits()
	return bits & 0o077, ok
}

// setUmask gives this process the job's umask, until the call of restore. It may wait for the user
// database.
func setUmask(spec Spec) (restore func()) {
	perUser := spec.User != nil && peruser.Created(spec.User.UID)
	agents := syscall.Umask(0o077)
	mask := agents
	if own, ok := spec.ownUmask(); ok {
		mask = own
	} else if perUser {
		// The job's group is its own, so this keeps its files in /tmp private, and the group of a
		// directory with the setgid bit keeps its access.
		mask |= 0o007
	}
	syscall.Umask(mask)
	return func() { syscall.Umask(agents) }
}

const (
	// engineUmask is the umask with which Docker and Podman start a container.
	engineUmask = 0o022
	// umaskVerb is the argument of `rcd shim` for execWithUmask.
	umaskVerb = "umask"
)

// isStatic reports whether this program runs without a dynamic loader, and so in any image.
func isStatic() bool {
	const loaderAddress = 7 // AT_BASE in getauxval(3)
	vector, _ := unix.Auxv()
	return !slices.ContainsFunc(vector, func(entry [2]uintptr) bool { return entry[0] == loaderAddress && entry[1] != 0 })
}

// umaskInContainer makes the shim the first program of a container that needs the submitter's umask.
// Docker has no option for a umask, and an image may have no shell. A shim that is not static may
// not run in the image, so the job then keeps the engine's umask, unless that would expose its files.
func (s Spec) umaskInContainer(p *container.Program, image container.Image, static bool) (err error) {
	mask, own := s.ownUmask()
	if !own || mask == engineUmask {
		return nil
	}
	if p.Setup == "" {
		if !static && mask&^engineUmask == 0 {
			return nil
		}
		if !static {
			return fmt.Errorf("this host cannot set umask %03o in a container, because its agent runs without the static shim; "+
				"run umask 022 before you submit, or ask an administrator to install rcd from a release and check the agent's log", mask)
		}
		if p.Setup, err = os.Executable(); err != nil {
			return hostError{err}
		}
	}
	if !p.NoEntrypoint {
		p.Command = image.Command(p.Command)
	}
	p.Command = append([]string{container.SetupPath, "shim", umaskVerb, string(model.UmaskOf(mask))}, p.Command...)
	p.NoEntrypoint = true
	return nil
}

// execWithUmask replaces this process with a command. It finds and starts the program as the engine's
// init process would, and returns the same exit codes if that fails.
func execWithUmask(umask model.Umask, command []string) int {
	if mask, ok := umask.Bits(); ok {
		syscall.Umask(mask)
	}
	program, err := exec.LookPath(command[0])
	if err == nil || errors.Is(err, exec.ErrDot) { // the image or the user has chosen the PATH
		err = syscall.Exec(program, command, os.Environ())
	}
	if errors.Is(err, syscall.ENOEXEC) { // a script without a #! line
		_ = syscall.Exec("/bin/sh", append([]string{"sh", program}, command[1:]...), os.Environ())
	}
	if inLookPath, ok := errors.AsType[*exec.Error](err); ok {
		err = inLookPath.Err
	}
	fmt.Fprintf(os.Stderr, "rc: cannot run %q in the container: %v\n", command[0], err)
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return notFound
	}
	return notExecutable
}
