package samepath

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"rcd/internal/codec"
	"rcd/internal/jobenv/hostenv"
)

// Verb is the argument of the shim's program that makes it call Main.
const Verb = "mirror"

const (
	// orderFD is the helper's end of its connection, which the start of the job's program closes.
	orderFD = 3
	// maxOrder is more than the kernel accepts as arguments and variables.
	maxOrder = 8 << 20
	// ownProgram gives the helper the shim's version, even after another rcd has been installed.
	ownProgram = "/proc/self/exe"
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
	Owners    owners            `cbor:"8,keyasint,omitempty"`
	// Remount makes the helper join the namespace at namespaceFD, and start no program.
	Remount bool     `cbor:"9,keyasint,omitempty"`
	Volumes []Volume `cbor:"11,keyasint,omitempty"`
	// Earlier has the volumes that a remount must restore, by their Path.
	Earlier map[string]mountedVolume `cbor:"12,keyasint,omitempty"`
	Home    Home                     `cbor:"13,keyasint,omitzero"`
	Warning string                   `cbor:"14,keyasint,omitempty"`
}

// report is sent by the helper after the mounts, and again if the program cannot start.
// A successful mount is followed by files: the namespace, its root, the mounted directory and the claims.
type report struct {
	Refusal  []byte          `cbor:"1,keyasint,omitempty"`
	Errno    int             `cbor:"2,keyasint,omitempty"`
	ReadOnly []string        `cbor:"3,keyasint,omitempty"`
	Volume   *VolumeError    `cbor:"4,keyasint,omitempty"` // the cause of Refusal, if it is a volume
	Outside  []mountedVolume `cbor:"5,keyasint,omitempty"`
	NoRight  bool            `cbor:"6,keyasint,omitempty"` // Refusal is errNoRight
	// Automounter is set if Refusal is an automounterError, and holds that error's directory.
	Automounter []byte `cbor:"7,keyasint,omitempty"`
}

// firstClaim is the position of the claims among the files that follow a report.
const firstClaim = 3

// RefusedError means that no program has started, and that the job can still run in its own directory,
// provided that it gets its volumes there.
type RefusedError struct{ error }

func (e RefusedError) Unwrap() error { return e.error }

var errNoRight = errors.New("the host's agent lacks permission to mount")

// cannotMount returns the error for a host that mounts nothing, which is fatal for a job with volumes.
func (p Plan) cannotMount(cause error) error {
	if len(p.Volumes) > 0 {
		return p.Volumes[0].Failure(CannotMount, cause)
	}
	return RefusedError{cause}
}

// Helper is how the helper process starts.
type Helper struct {
	Env  []string // must have nothing that the submitter chooses
	Fork func(path string, argv []string, attr *syscall.ProcAttr) (pid int, err error)
}

// Start is syscall.ForkExec for a program that sees the plan. The error can be a RefusedError or a
// *VolumeError. The caller closes the mount after the job has ended.
func (p Plan) Start(h Helper, program string, args []string, attr *syscall.ProcAttr) (int, *Mount, error) {
	p.RemoveLeftovers()
	conn, theirs, err := socketPair()
	if err != nil {
		return 0, nil, RefusedError{err}
	}
	defer func() { _ = conn.Close() }()
	pid, err := h.Fork(ownProgram, []string{"rcd", "shim", Verb}, &syscall.ProcAttr{
		Dir: "/", Env: h.Env, Files: append(slices.Clip(attr.Files), theirs.Fd()), Sys: withNamespace(*attr.Sys),
	})
	closeAll(theirs)
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOSPC) { // the latter with user.max_user_namespaces=0
		return 0, nil, p.cannotMount(errNoRight)
	} else if err != nil {
		return 0, nil, p.cannotMount(fmt.Errorf("its account cannot start rcd: %w", err))
	}
	m := &Mount{plan: p, path: p.Path, account: attr.Sys.Credential, env: h.Env}
	o := order{Args: args, Env: attr.Env, Cwd: attr.Dir, Program: program, Volumes: p.Volumes, Warning: p.Warning}
	if p.Path != "" {
		o.Env = append(p.Home.withVariables(attr.Env), hostenv.MirrorEnv+"="+p.Path)
		o.Cwd, o.Program = Moved(attr.Dir, p.Directory, p.Path), Moved(program, p.Directory, p.Path)
	}
	err = m.request(conn, o)
	var failed report
	switch {
	case errors.As(err, new(*VolumeError)):
	case err != nil:
		err = RefusedError{err}
	case codec.ReadMessage(conn, &failed, maxOrder) == nil:
		err = syscall.Errno(failed.Errno)
	default:
		return pid, m, nil
	}
	_ = conn.Close()                    // so that the helper ends
	_, _ = unix.Wait4(pid, nil, 0, nil) // or else the shim reaps it later
	m.Close()
	return 0, nil, err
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

// request has a helper mount the plan, and takes over its files.
func (m *Mount) request(conn *os.File, o order) error {
	o.Directory, o.Path, o.Needed = m.plan.Directory, m.plan.Path, m.plan.Needed
	o.Home = m.plan.Home
	if os.Getuid() != 0 {
		o.Owners = ownersAlong(o.Path)
		maps.Copy(o.Owners, ownersAlong(o.Home.Path))
		for _, v := range m.plan.outsideVolumes() {
			maps.Copy(o.Owners, ownersAlong(v.Point(o.Path)))
		}
	}
	var mounted report
	err := codec.WriteMessage(conn, o, maxOrder)
	if err == nil {
		err = codec.ReadMessage(conn, &mounted, maxOrder)
	}
	switch {
	case err != nil:
		return fmt.Errorf("the mount failed: %w", err)
	case mounted.Volume != nil:
		return mounted.Volume
	case mounted.NoRight:
		return errNoRight
	case mounted.Automounter != nil:
		return automounterError(mounted.Automounter)
	case mounted.Refusal != nil:
		return errors.New(string(mounted.Refusal))
	}
	files, err := receiveFiles(conn)
	if err != nil || len(files) < firstClaim {
		closeAll(files...)
		return fmt.Errorf("the mount failed: %w", cmp.Or(err, io.ErrUnexpectedEOF))
	}
	closeAll(m.namespace, m.root, m.target)
	m.namespace, m.root, m.target = files[0], files[1], files[2]
	m.claims = append(m.claims, files[firstClaim:]...)
	m.outside = mounted.Outside
	m.ReadOnly = append(m.ReadOnly, mounted.ReadOnly...)
	// The program starts only after this confirmation, so an error above cannot make it run twice.
	return codec.WriteMessage(conn, report{}, maxOrder)
}

// refusalOf returns the report for an order that has failed.
func refusalOf(err error) report {
	r := report{Refusal: []byte(err.Error())}
	r.Volume, _ = errors.AsType[*VolumeError](err)
	r.NoRight = errors.Is(err, errNoRight)
	if dir, ok := errors.AsType[automounterError](err); ok {
		r.Automounter = []byte(dir)
	}
	return r
}

// Main is the helper. It returns its exit code, unless it becomes the job's program.
func Main() int {
	runtime.LockOSThread() // each thread has its own privileges
	if os.Args[len(os.Args)-1] == joinArg {
		if restartInUserNamespace() != nil {
			return 1
		}
		return 0
	}
	unix.CloseOnExec(orderFD)
	conn := os.NewFile(orderFD, "shim")
	var o order
	if unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) != nil || codec.ReadMessage(conn, &o, maxOrder) != nil {
		return 2
	}
	mounted, files, err := o.mount()
	if err == nil && !o.Remount {
		err = cmp.Or(os.Chdir(o.Cwd), dropPrivileges())
	}
	if err != nil {
		_ = codec.WriteMessage(conn, refusalOf(err), maxOrder) // a missing report also counts as a refusal
		return 1
	}
	if codec.WriteMessage(conn, mounted, maxOrder) != nil || handOver(conn, files) != nil {
		return 1
	}
	if o.Remount {
		return 0
	}
	if o.Warning != "" {
		_, _ = os.Stderr.WriteString(o.Warning) // a new pipe or terminal has room for it
	}
	errno, _ := errors.AsType[syscall.Errno](syscall.Exec(o.Program, o.Args, o.Env))
	_ = codec.WriteMessage(conn, report{Errno: int(errno)}, maxOrder) // or else the job has failed
	return 1
}

// handOver sends the files to the shim and waits for its confirmation.
func handOver(conn *os.File, files []*os.File) error {
	if err := sendFiles(conn, files); err != nil {
		return err
	}
	return codec.ReadMessage(conn, new(report), maxOrder)
}

// mount carries out the order, and returns what the helper sends to the shim.
func (o order) mount() (report, []*os.File, error) {
	if o.Remount {
		if err := joinMountNamespace(); err != nil {
			return report{}, nil, err
		}
	}
	m := mounter{Plan: Plan{Directory: o.Directory, Path: o.Path, Needed: o.Needed, Volumes: o.Volumes, Home: o.Home}, owners: o.Owners, earlier: o.Earlier}
	if err := m.mount(); err != nil {
		return report{}, nil, err
	}
	namespace, errNamespace := os.Open("/proc/thread-self/ns/mnt")
	root, errRoot := openPath("/")
	target, errTarget := openPath(o.Directory)
	files := append([]*os.File{namespace, root, target}, m.claims...)
	return report{ReadOnly: m.readOnly, Outside: m.outside}, files, cmp.Or(errNamespace, errRoot, errTarget)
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
