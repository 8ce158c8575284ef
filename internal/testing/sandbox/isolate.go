package sandbox

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// stageVariable marks the two copies of the program that Isolate starts.
const (
	stageVariable = "RC_SANDBOX_STAGE"
	stageInit     = "init"
	stageInside   = "inside"
)

// ErrNoNamespaces means that Isolate has run nothing, because this process cannot create namespaces.
var ErrNoNamespaces = errors.New("cannot create namespaces")

// Isolated reports whether Isolate has started this process.
func Isolated() bool { return os.Getenv(stageVariable) == stageInside }

// Isolate runs this program again with other arguments, and returns its exit code. The program must call Init first.
//
// The copy has new namespaces: only a loopback interface, the host name localhost, an empty /run, and its own process
// table, so that no process outlives it. Its temporary files and the home directory of root are in dir, which the
// caller removes. The copy receives SIGTERM when ctx ends.
func Isolate(ctx context.Context, dir string, args ...string) (int, error) {
	if os.Geteuid() != 0 {
		return 0, fmt.Errorf("%w: not root", ErrNoNamespaces)
	}
	runtime.LockOSThread() // Pdeathsig is sent when the thread exits
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, "/proc/self/exe", args...)
	cmd.Env = append(os.Environ(), stageVariable+"="+stageInit, "TMPDIR="+dir)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWUTS,
		Pdeathsig:  syscall.SIGKILL,
		Setsid:     true, // Ctrl-C arrives through ctx, and does not interrupt the commands that clean up
	}
	if err := cmd.Start(); errors.Is(err, os.ErrPermission) {
		return 0, fmt.Errorf("%w: %w", ErrNoNamespaces, err)
	} else if err != nil {
		return 0, err
	}
	err := cmd.Wait()
	if cmd.ProcessState == nil || !cmd.ProcessState.Exited() {
		return 0, err
	}
	return cmd.ProcessState.ExitCode(), nil
}

// Init does not return in process 1 of the namespaces of Isolate. In any other process, it does nothing.
func Init() {
	if os.Getenv(stageVariable) != stageInit || os.Getpid() != 1 {
		return
	}
	code, err := supervise()
	if err != nil {
		fmt.Fprintln(os.Stderr, "sandbox:", err)
		code = 1
	}
	os.Exit(code)
}

// supervise completes the namespaces and runs the program in them. It reaps orphans until the program exits.
func supervise() (int, error) {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	if err := mount(); err != nil {
		return 0, fmt.Errorf("mount: %w", err)
	}
	if err := startLoopback(); err != nil {
		return 0, fmt.Errorf("start the loopback interface: %w", err)
	}
	if err := errors.Join(unix.Sethostname([]byte("localhost")), os.Setenv(stageVariable, stageInside)); err != nil {
		return 0, err
	}
	program, err := os.StartProcess("/proc/self/exe", os.Args, &os.ProcAttr{Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}})
	if err != nil {
		return 0, err
	}
	go func() {
		<-stop
		_ = program.Signal(syscall.SIGTERM) // fails if it has exited
	}()
	for {
		var status unix.WaitStatus
		switch pid, err := unix.Wait4(-1, &status, 0, nil); {
		case err != nil && !errors.Is(err, unix.EINTR):
			return 0, err
		case pid == program.Pid && status.Signaled():
			return 128 + int(status.Signal()), nil
		case pid == program.Pid:
			return status.ExitStatus(), nil
		}
	}
}

var rootAccount = regexp.MustCompile(`(?m)^root:.*$`)

// mount hides the sockets of the machine's services, and the home directory in which the jobs of root would start.
func mount() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err // further mounts would be visible outside
	}
	accounts, err := os.ReadFile("/etc/passwd")
	if err != nil {
		return err
	}
	home, passwd := filepath.Join(os.TempDir(), "home"), filepath.Join(os.TempDir(), "passwd")
	return errors.Join(
		os.Mkdir(home, 0o700),
		os.WriteFile(passwd, rootAccount.ReplaceAllLiteral(accounts, []byte("root:x:0:0::"+home+":/bin/sh")), 0o644),
		unix.Mount(passwd, "/etc/passwd", "", unix.MS_BIND, ""),
		unix.Mount("proc", "/proc", "proc", 0, ""),
		unix.Mount("tmpfs", "/run", "tmpfs", 0, ""),
	)
}

// startLoopback also adds a second address. With only 127.0.0.1, getaddrinfo with AI_ADDRCONFIG resolves nothing.
func startLoopback() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	lo, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	second, err := unix.NewIfreq("lo:1")
	if err != nil {
		return err
	}
	lo.SetUint16(unix.IFF_UP)
	return errors.Join(
		unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, lo),
		second.SetInet4Addr(net.IPv4(127, 0, 0, 2).To4()),
		unix.IoctlIfreq(fd, unix.SIOCSIFADDR, second),
	)
}
