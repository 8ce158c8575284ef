package proc

import (
	"crypto/rand"
	"os"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestPIDsShowTheAgeOfAProcessOnlyUntilTheyCanRepeat(t *testing.T) {
	for _, c := range []struct {
		name    string
		counter pidCounter
		age     time.Duration
		want    bool
	}{
		{"no later PID", pidCounter{last: 1000, limit: 32768, tasks: 100}, time.Millisecond, true},
		{"some later PIDs", pidCounter{last: 1000 + recentLimit, limit: 32768, tasks: 100}, time.Millisecond, true},
		{"too many", pidCounter{last: 1001 + recentLimit, limit: 32768, tasks: 100}, time.Millisecond, false},
		{"begun again", pidCounter{last: 999, limit: 32768, tasks: 100}, time.Millisecond, false},
		{"time to go around", pidCounter{last: 1001, limit: 32768, tasks: 100}, time.Second, false},
		{"not with more PIDs", pidCounter{last: 1001, limit: 1 << 22, tasks: 100}, time.Second, true},
		{"few free PIDs", pidCounter{last: 1001, limit: 32768, tasks: 11000}, time.Millisecond, false},
	} {
		if got := c.counter.covers(1000, c.age); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestNoneLeftMissesNoProcessThatAnotherParentHasStarted(t *testing.T) {
	if !inNamespace(t) { // there the PIDs do not begin again by chance
		return
	}
	if _, ok := readPIDCounter(); !ok {
		t.Skip("this kernel does not show its last PID")
	}
	end := func(id ID) {
		if err := Signal(id, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		reap(t, id)
	}
	mark := JobMarkName + "=" + rand.Text()
	target := Target{Root: child(t, mark), Marks: []string{mark}}
	end(target.Root)
	young := time.Now().Add(time.Hour) // however slow the test is
	want := func(what string, began time.Time, none bool) {
		t.Helper()
		if got := NoneLeft(target, began); got != none {
			t.Errorf("%s: %v, want %v", what, got, none)
		}
	}
	stranger := child(t)
	defer end(stranger)
	want("a process without the mark", young, true)
	want("a long job", time.Now().Add(-time.Minute), false)

	marked, _ := start(t, "wait", mark)
	want("a process with the mark", young, false)
	if err := Signal(marked, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	for Alive(marked) {
		time.Sleep(time.Millisecond)
	}
	want("after its end", young, true)

	path, err := MakeCgroup("j-7", rand.Text(), t.TempDir())
	if err != nil {
		return // the host has no cgroups
	}
	defer func() { _ = RemoveCgroup(path) }()
	target.Cgroup = path
	want("an empty cgroup", young, true)
	moved := child(t)
	defer end(moved)
	if err := os.WriteFile(path+"/cgroup.procs", []byte(strconv.Itoa(moved.PID)), 0); err != nil {
		t.Fatal(err)
	}
	want("a process in the cgroup", young, false)
}
