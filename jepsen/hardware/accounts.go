package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
)

// As root, the agent creates an account for each user. It does so in a copy of /etc that exists only
// in a mount namespace, so the machine's own accounts never change.

// insideVariable marks the process that runInNamespace starts.
const insideVariable = "RC_GPU_TEST_NAMESPACE"

func inNamespace() bool { return os.Getenv(insideVariable) != "" }

func needsNamespace() bool { return os.Geteuid() == 0 && !inNamespace() }

// runInNamespace runs this program again in a mount namespace. If there can be none, as in most
// containers, it runs the checks that need no accounts.
func runInNamespace(ctx context.Context, o options) (code int, err error) {
	runtime.LockOSThread() // Pdeathsig is sent when the thread exits
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, "/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), insideVariable+"=1")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	// With Unshareflags, Go also stops mounts from propagating out of the namespace.
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGTERM}
	if err := cmd.Start(); errors.Is(err, os.ErrPermission) {
		return run(ctx, o)
	} else if err != nil {
		return exitNotRun, err
	}
	err = cmd.Wait()
	if !cmd.ProcessState.Exited() {
		return exitNotRun, err
	}
	return cmd.ProcessState.ExitCode(), nil
}

// replaceAccounts mounts a copy of /etc, in which new accounts get their home directories in dir.
func replaceAccounts(dir string) error {
	etc := filepath.Join(dir, "etc")
	// The copy includes /etc/shadow, so it stays in memory.
	if err := errors.Join(os.Mkdir(etc, 0o755), syscall.Mount("tmpfs", etc, "tmpfs", 0, "mode=755")); err != nil {
		return fmt.Errorf("mount a copy of /etc: %w", err)
	}
	_, err := output(exec.Command("cp", "-a", "/etc/.", etc))
	if err == nil {
		err = syscall.Mount(etc, "/etc", "", syscall.MS_BIND, "")
	}
	if err := errors.Join(err, syscall.Unmount(etc, 0)); err != nil {
		return fmt.Errorf("mount a copy of /etc: %w", err)
	}
	const cache = "/run/nscd" // it would answer from the machine's own files
	if _, err := os.Stat(cache); err == nil {
		if err := syscall.Mount("tmpfs", cache, "tmpfs", 0, ""); err != nil {
			return fmt.Errorf("hide %s: %w", cache, err)
		}
	}
	const defaults = "/etc/default/useradd"
	_ = os.Remove(defaults) // it may be a link that leads out of the copy
	return errors.Join(os.MkdirAll(filepath.Dir(defaults), 0o755), os.WriteFile(defaults, []byte("HOME="+filepath.Join(dir, "home")+"\n"), 0o644))
}
