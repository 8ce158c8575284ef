package samepath

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// recreateTimeout is how long the owner has to recreate a missing path. Creating it sooner would
	// break the second command of "rm -r project; mv new project".
	recreateTimeout = 2 * time.Second
	recreatePause   = 20 * time.Millisecond
	// remountTimeout limits how long an unresponsive file system keeps the job paused.
	remountTimeout = 10 * time.Second
	// maxRemounts limits the mounts and locks that a job can accumulate.
	maxRemounts = 1000

	// namespaceFD is the job's mount namespace in a helper that remounts.
	namespaceFD = orderFD + 1
	// joinArg follows Verb if the helper must first join the job's user namespace.
	joinArg = "join"
)

// Remount restores a lost mount, under the same rules as at the start. The job should be paused
// meanwhile. The caller must reap the helper processes.
func (m *Mount) Remount(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, recreateTimeout)
	defer cancel()
	for waiting.Err() == nil && m.state() == missing {
		sleep(waiting, recreatePause)
	}
	switch {
	case ctx.Err() != nil, !m.IsLost():
		return nil
	case m.namespace == nil:
		return errors.New("the job runs in a container")
	case m.remounts == maxRemounts:
		return fmt.Errorf("it was already replaced %d times", maxRemounts)
	}
	m.remounts++
	conn, theirs, err := socketPair()
	if err != nil {
		return err
	}
	defer closeAll(conn)
	args, sys := []string{"rcd", "shim", Verb}, &syscall.SysProcAttr{Credential: m.account, Setsid: true}
	if os.Getuid() == 0 {
		sys.AmbientCaps = []uintptr{unix.CAP_SYS_ADMIN, unix.CAP_SYS_CHROOT}
	} else {
		args = append(args, joinArg)
	}
	const closed = ^uintptr(0)
	_, err = syscall.ForkExec(ownProgram, args, &syscall.ProcAttr{
		Dir: "/", Env: m.env, Sys: sys, Files: []uintptr{closed, closed, closed, theirs.Fd(), m.namespace.Fd()},
	})
	closeAll(theirs)
	if err != nil {
		return fmt.Errorf("the mount helper did not start: %w", err)
	}
	timeout := unix.NsecToTimeval(remountTimeout.Nanoseconds())
	if err := unix.SetsockoptTimeval(int(conn.Fd()), unix.SOL_SOCKET, unix.SO_RCVTIMEO, &timeout); err != nil {
		return err
	}
	// Volumes inside the project are still mounted in the job's directory.
	o := order{Remount: true, Volumes: m.plan.outsideVolumes(), Earlier: map[string]mountedVolume{}}
	for _, v := range m.outside {
		o.Earlier[v.Path] = v
	}
	return m.request(conn, o)
}

// joinMountNamespace moves the calling thread into the job's mount namespace.
func joinMountNamespace() error {
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return os.NewSyscallError("unshare", err)
	}
	return os.NewSyscallError("setns", unix.Setns(namespaceFD, unix.CLONE_NEWNS))
}

// restartInUserNamespace starts another helper in the job's user namespace, which inherits the
// connection. Only a single-threaded process can join one, and syscall.ForkExec has no option for it.
func restartInUserNamespace() error {
	namespace, err := unix.IoctlRetInt(namespaceFD, unix.NS_GET_USERNS)
	if err != nil {
		return err
	}
	args, errArgs := syscall.SlicePtrFromStrings([]string{ownProgram, "shim", Verb})
	env, errEnv := syscall.SlicePtrFromStrings(os.Environ())
	var all unix.Sigset_t // Go's signal handlers must not run in the child
	for i := range all.Val {
		all.Val[i] = ^all.Val[i]
	}
	if err := errors.Join(errArgs, errEnv, unix.PthreadSigmask(unix.SIG_SETMASK, &all, nil)); err != nil {
		return err
	}
	const needed = 1<<unix.CAP_SYS_ADMIN | 1<<unix.CAP_SYS_CHROOT
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	sets := [2]unix.CapUserData{{Effective: needed, Permitted: needed, Inheritable: needed}}
	var pinner runtime.Pinner
	defer pinner.Unpin()
	address := func(p unsafe.Pointer) uintptr {
		pinner.Pin(p)
		return uintptr(p)
	}
	errno := forkAndCall([][4]uintptr{
		{unix.SYS_SETNS, uintptr(namespace), unix.CLONE_NEWUSER},
		{unix.SYS_CAPSET, address(unsafe.Pointer(&header)), address(unsafe.Pointer(&sets))},
		{unix.SYS_PRCTL, unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, unix.CAP_SYS_ADMIN},
		{unix.SYS_PRCTL, unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, unix.CAP_SYS_CHROOT},
		{unix.SYS_EXECVE, address(unsafe.Pointer(args[0])), address(unsafe.Pointer(&args[0])), address(unsafe.Pointer(&env[0]))},
	})
	if errno != 0 {
		return errno
	}
	return nil
}

// forkAndCall makes system calls in a child process, until one fails. The Go runtime does not work
// there, so this function must not allocate or grow its stack.
//
//go:nosplit
//go:norace
func forkAndCall(calls [][4]uintptr) syscall.Errno {
	pid, _, errno := syscall.RawSyscall6(unix.SYS_CLONE, uintptr(unix.SIGCHLD), 0, 0, 0, 0, 0)
	if errno != 0 || pid != 0 {
		return errno
	}
	for _, c := range calls {
		if _, _, errno = syscall.RawSyscall6(c[0], c[1], c[2], c[3], 0, 0, 0); errno != 0 {
			break
		}
	}
	_, _, errno = syscall.RawSyscall6(unix.SYS_EXIT_GROUP, 1, 0, 0, 0, 0, 0)
	return errno
}
