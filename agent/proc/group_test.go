package proc

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/await"
)

func TestSignalGroupReachesOnlyTheGroup(t *testing.T) {
	id, pids := start(t, "wait,wait,newsession,wait")
	if err := SignalGroup(ID{PID: id.PID, Start: id.Start + 1}, unix.SIGTERM); !errors.Is(err, ErrGone) {
		t.Errorf("another start time: %v", err)
	}
	for _, none := range []ID{{}, {PID: 1}, {PID: -1}} {
		if err := SignalGroup(none, unix.SIGTERM); !errors.Is(err, ErrGone) {
			t.Errorf("%v: %v", none, err)
		}
	}
	if n := len(running(pids)); n != len(pids) {
		t.Fatalf("only %d of %d run", n, len(pids))
	}
	if err := SignalGroup(id, unix.SIGTERM); err != nil {
		t.Fatal(err)
	}
	var alive []int
	await.Poll{}.Until(func() bool { alive = running(pids); return len(alive) <= 1 })
	if len(alive) != 1 {
		t.Errorf("%d of %d are running, want only the one in its own session", len(alive), len(pids))
	}
	await.Poll{}.Until(func() bool { return !Exists(id) }) // until its exit status is read
	if err := SignalGroup(id, unix.SIGTERM); !errors.Is(err, ErrGone) {
		t.Errorf("after its end: %v", err)
	}
}
