package main

import (
	"bytes"
	"os"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"rcd/filecopy"
	"rcd/jepsen/rig"
)

// host is a command of the scripts; see TestScripts.
func host(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 0 {
		ts.Fatalf("usage: host")
	}
	self, err := os.Executable()
	ts.Check(err)
	t := ts.Value(testKey{}).(testing.TB)
	nodes := rig.Start(t, rig.Config{Controllers: 1})
	box, _ := rig.StartBox(t, nodes, rig.InHome(ts.MkAbs("home"), self, "copy"))
	ts.Defer(box.Stop) // before the directory of the script is removed
	ts.Setenv("RC_CONTROLLER", nodes[0].URL())
	ts.Setenv("RC_TOKEN", rig.AdminToken)
}

// testKey is the key of the test that runs a script.
type testKey struct{}

func TestProgressLineOfACopy(t *testing.T) {
	for _, tt := range []struct {
		p    filecopy.Progress
		took time.Duration
		want string
	}{
		{filecopy.Progress{Step: filecopy.StepChecking, Done: 500, Total: 1000}, time.Second, "checking 500 B of 1.0 kB (50%)"},
		{filecopy.Progress{Step: filecopy.StepCopying, Done: 500, Total: 1000}, 0, "copying 500 B of 1.0 kB (50%)"},
		{filecopy.Progress{Step: filecopy.StepCopying, Done: 300_000_000, Total: 500_000_000, Sent: 100_000_000}, 10 * time.Second,
			"copying 300.0 MB of 500.0 MB (60%), 10.0 MB/s, 20s left"},
		{filecopy.Progress{Step: filecopy.StepCopying, Done: 2_500_000_000_000}, 0, "copying 2.5 TB"},
	} {
		if got := meterLine(tt.p, tt.took); got != tt.want {
			t.Errorf("%q, want %q", got, tt.want)
		}
	}
}

func TestMessagesDoNotBreakTheProgressLine(t *testing.T) {
	var out bytes.Buffer
	a := &app{stderr: &out}
	m := newMeter(a, false)
	m.terminal = true
	m.update(filecopy.Progress{Step: filecopy.StepCopying, Done: 1000, Total: 2000})
	a.logf("the leader changed")
	m.update(filecopy.Progress{Step: filecopy.StepChecking, Done: 1, Total: 4})
	m.close()
	m.update(filecopy.Progress{Step: filecopy.StepCopying})
	a.logf("done")
	const wipe = "\r\x1b[K"
	if want := wipe + "copying 1.0 kB of 2.0 kB (50%)" + wipe + "rc: the leader changed\n" + wipe + "checking 1 B of 4 B (25%)" + wipe + "rc: done\n"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
	out.Reset()
	m = newMeter(a, false)
	m.terminal = false
	for range 100 { // no line of it within a few seconds
		m.update(filecopy.Progress{Step: filecopy.StepCopying, Done: 1000, Total: 2000})
	}
	m.last = m.last.Add(-meterLines)
	m.update(filecopy.Progress{Step: filecopy.StepChecking, Done: 1, Total: 4})
	if m.close(); out.String() != "rc: checking 1 B of 4 B (25%)\n" {
		t.Errorf("%q", out.String())
	}
}
