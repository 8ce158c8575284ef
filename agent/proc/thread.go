package proc

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// OnOwnThread calls f on a thread that ends afterwards, and waits for f. So f can change what the
// kernel stores for each thread, such as its user, keyring or mount namespace, without an effect on
// other goroutines.
func OnOwnThread(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // a thread that stays locked ends with its goroutine
		if unix.Gettid() != unix.Getpid() {
			f()
			return
		}
		// Go never ends the main thread, and /proc shows its identity as that of the process. While it
		// is locked here, the next goroutine gets another one.
		defer runtime.UnlockOSThread()
		OnOwnThread(f)
	}()
	<-done
}
