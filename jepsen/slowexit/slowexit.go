// Package slowexit lets tests delay a killed process's exit, to simulate the time that releasing
// pinned memory takes.
package slowexit

import (
	"runtime"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// Hold keeps a descendant with one thread in the kernel when it exits, also after SIGKILL, until release is called
// or the test ends. The process must get no other signal before.
func Hold(t *testing.T, pid int) (release func()) {
	t.Helper()
	seized, released := make(chan unix.Errno), make(chan struct{})
	var tracer sync.WaitGroup
	tracer.Go(func() {
		runtime.LockOSThread() // the tracer is a thread
		defer runtime.UnlockOSThread()
		_, _, errno := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_SEIZE, uintptr(pid), 0, unix.PTRACE_O_TRACEEXIT, 0, 0)
		seized <- errno
		<-released
		_ = unix.PtraceDetach(pid) // it may have ended
	})
	release = sync.OnceFunc(func() { close(released); tracer.Wait() })
	t.Cleanup(release)
	if errno := <-seized; errno != 0 {
		t.Fatalf("trace process %d: %v", pid, errno)
	}
	return release
}
