package samepath

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"rcd/internal/codec"
	"rcd/internal/hostenv"
)

// Verb is the argument of the shim's program that makes it call Main.
const Verb = "mirror"

const (
	// orderFD is the helper's end of its connection, which the start of the job's program closes.
	orderFD = 3
	// maxOrder is more than the kernel accepts as arguments and variables.
	maxOrder = 8 << 20
)

// order is what the helper receives.
type order struct {
	Directory string            `cbor:"1,keyasint"`
	Path      string            `cbor:"2,keyasint"`
	Needed    map[string]string `cbor:"3,keyasint"`
	Cwd       string            `cbor:"4,keyasint"`
	Program   string            `cbor:"5,keyasint"`
	Args      []string          `cbor:"6,keyasint"`
	Env       []string          `cbor:"7,keyasint"`
}

// report is sent by the helper after the mounts, and again if the program cannot start.
type report struct {
	Refusal []byte `cbor:"1,keyasint,omitempty"`
	Errno   int    `cbor:"2,keyasint,omitempty"`
}

// RefusedError means that no program has started, and that the job can still run in its own directory.
type RefusedError struct{ error }

var errNoRight = errors.New("the host's agent has no right to mount")

// Helper is how the helper process starts.
type Helper struct {
	Program string   // rcd
	Env     []string // must have nothing that the submitter chooses
	Fork    func(path string, argv []string, attr *syscall.ProcAttr) (pid int, err error)
}

// Start is syscall.ForkExec for a program that sees the plan. The error can be a RefusedError.
func (p Plan) Start(h Helper, program string, args []string, attr *syscall.ProcAttr) (int, error) {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, RefusedError{err}
	}
	conn := os.NewFile(uintptr(ends[0]), "helper")
	defer func() { _ = conn.Close() }()
	pid, err := h.Fork(h.Program, []string{h.Program, "shim", Verb}, &syscall.ProcAttr{
		Dir: "/", Env: h.Env, Files: append(slices.Clip(attr.Files), uintptr(ends[1])), Sys: withNamespace(*attr.Sys),
	})
	_ = unix.Close(ends[1])
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOSPC) { // the latter with user.max_user_namespaces=0
		return 0, RefusedError{errNoRight}
	} else if err != nil {
		return 0, RefusedError{fmt.Errorf("its account cannot start %s: %w", h.Program, err)}
	}
	err = exchange(conn, order{
		Directory: p.Directory, Path: p.Path, Needed: p.Needed, Args: args, Env: append(slices.Clip(attr.Env), hostenv.MirrorEnv+"="+p.Path),
		Cwd: Moved(attr.Dir, p.Directory, p.Path), Program: Moved(program, p.Directory, p.Path),
	})
	if err == nil {
		return pid, nil
	}
	_ = conn.Close()                    // so that the helper ends
	_, _ = unix.Wait4(pid, nil, 0, nil) // or else the shim reaps it later
	return 0, err
}

func withNamespace(sys syscall.SysProcAttr) *syscall.SysProcAttr {
	sys.Cloneflags |= unix.CLONE_NEWNS
	sys.AmbientCaps = []uintptr{unix.CAP_SYS_ADMIN}
	if uid, gid := os.Getuid(), os.Getgid(); uid != 0 {
		sys.Cloneflags |= unix.CLONE_NEWUSER
		sys.UidMappings = []syscall.SysProcIDMap{{ContainerID: uid, HostID: uid, Size: 1}}
		sys.GidMappings = []syscall.SysProcIDMap{{ContainerID: gid, HostID: gid, Size: 1}}
	}
	return &sys
}

// exchange returns nil if the program may have started.
func exchange(conn io.ReadWriter, o order) error {
	var mounted, failed report
	err := codec.WriteMessage(conn, o, maxOrder)
	if err == nil {
		err = codec.ReadMessage(conn, &mounted, maxOrder)
	}
	switch {
	case err != nil:
		return RefusedError{fmt.Errorf("the mount has failed: %w", err)}
	case mounted.Refusal != nil:
		return RefusedError{errors.New(string(mounted.Refusal))}
	case codec.ReadMessage(conn, &failed, maxOrder) == nil:
		return syscall.Errno(failed.Errno)
	}
	return nil
}

// Main is the helper. It returns only after a failure, with the exit code.
func Main() int {
	runtime.LockOSThread() // each thread has its own privileges
	unix.CloseOnExec(orderFD)
	conn := os.NewFile(orderFD, "shim")
	var o order
	if unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) != nil || codec.ReadMessage(conn, &o, maxOrder) != nil {
		return 2
	}
	err := Plan{Directory: o.Directory, Path: o.Path, Needed: o.Needed}.mount()
	if err == nil {
		err = cmp.Or(os.Chdir(o.Cwd), dropPrivileges())
	}
	if err != nil {
		_ = codec.WriteMessage(conn, report{Refusal: []byte(err.Error())}, maxOrder) // silence is a refusal too
		return 1
	}
	if codec.WriteMessage(conn, report{}, maxOrder) == nil {
		errno, _ := errors.AsType[syscall.Errno](syscall.Exec(o.Program, o.Args, o.Env))
		_ = codec.WriteMessage(conn, report{Errno: int(errno)}, maxOrder) // or else the job has failed
	}
	return 1
}

// dropPrivileges applies to the next program of this thread. A setuid program must not trust these mounts.
func dropPrivileges() error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if os.Getuid() == 0 { // a job of root keeps what root has
		if err := unix.Capget(&header, &sets[0]); err != nil {
			return err
		}
		sets[0].Inheritable &^= 1 << unix.CAP_SYS_ADMIN
	}
	// An ambient capability ends with the inheritable one.
	return cmp.Or(unix.Capset(&header, &sets[0]), unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
}
