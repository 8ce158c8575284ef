//go:build !cgo

package runner

import (
	"os"
	"os/signal"
	"syscall"
	"testing"
)

// A script that traps SIGTERM can exit before the handler of this process has run.
func TestASIGTERMThatWasSentIsInItsChannelAfterAFlush(t *testing.T) {
	stops := make(chan os.Signal, 1)
	signal.Notify(stops, syscall.SIGTERM)
	defer signal.Stop(stops)
	for i := range 100 {
		if err := syscall.Kill(os.Getpid(), syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		flushSignals()
		if len(stops) == 0 {
			t.Errorf("signal %d is late", i)
		}
		<-stops
	}
}
