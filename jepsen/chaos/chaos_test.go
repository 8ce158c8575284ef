package main

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/internal/testing/seed"
	"rcd/jepsen/e2e"
	"rcd/jepsen/faults"
	"rcd/jepsen/history"
)

var length = flag.Duration("chaos.time", 90*time.Second, "how long to inject faults")

// building is held during a build. Builds at the same time would each compile the same packages.
var building sync.Mutex

// build builds the programs with more flags.
func build(t *testing.T, flags ...string) e2e.Binaries {
	building.Lock()
	defer building.Unlock()
	bin, err := e2e.Build(t.TempDir(), flags...)
	if err != nil {
		t.Fatal(err)
	}
	return bin
}

// runIn runs a cluster until the test ends. If the test fails, the logs are kept.
func runIn(t *testing.T, bin e2e.Binaries, o options) (h *history.History) {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	p := newProgram(log)
	o.Evidence = keepIfFailed(t, &h)
	p.run(func() {
		p.Cleanup(func() { // runs last, because stopping the cluster can fail, too
			if h != nil && p.Failed() && len(h.Check()) == 0 {
				h.Other = append(h.Other, history.Violation{Text: p.reason})
			}
			p.keepLogs(o.Evidence, h)
		})
		h, err = run(p, bin, o)
	})
	if err != nil || h == nil {
		text, _ := os.ReadFile(log.Name())
		t.Fatalf("the run failed: %v, %s", err, text[:min(len(text), 20_000)])
	}
	return h
}

// busy is the number of operations per second below which the machine is too busy to require progress within a time. The laws
// hold there, too.
const busy = 15

// A valid run needs the whole machine, so scripts/tiers runs this test alone.
func TestFaultsBreakNoLaw(t *testing.T) {
	h := runIn(t, build(t, "-tags", "defect"), options{Time: *length, Overtime: defaultOvertime, Seed: seed.Of(t), Controllers: 3, Distant: true, Faults: faults.All, Log: t.Logf})
	found := h.Check()
	summary(h, found, t.Logf)
	if h.Rate < busy && len(found) > 0 && !slices.ContainsFunc(found, func(v history.Violation) bool { return v.Law != 0 }) {
		t.Skipf("the run is void: %.0f operations per second are too few to require progress", h.Rate)
	}
	if len(found) > 0 {
		t.Fatalf("%d laws are broken; for a report, run: go run ./jepsen/chaos --seed %d --time %v", len(found), seed.Of(t), *length)
	}
	for _, kind := range []faults.Fault{faults.KillLeader, faults.StopLeader, faults.CutLeader} {
		if !slices.ContainsFunc(h.Faults, func(f history.Fault) bool {
			_, measured := h.WriteProbes.Slowest(f)
			return f.Name == kind.Name && f.Leader && measured
		}) {
			t.Errorf("the run has measured no wait for %s", kind.Name)
		}
	}
	if len(h.Lacks) > 0 {
		t.Errorf("the run has exercised too little: %q", h.Lacks)
	}
}

func TestAHaltedControllerBreaksALaw(t *testing.T) {
	l := &load{c: &e2e.Cluster{Dir: t.TempDir()}, h: history.History{Jobs: []history.Job{}}}
	line := "rcd: node halted: the lease table of this controller is damaged: at index 1000 it has digest aa\n"
	if err := os.WriteFile(filepath.Join(l.c.Dir, "c1.log"), []byte(line), 0o600); err != nil {
		t.Fatal(err)
	}
	l.abort(os.ErrDeadlineExceeded)
	if found := l.h.Check(); len(found) != 2 || found[1].Law != 5 {
		t.Errorf("violations: %+v", found)
	}
}

func TestEachDefectIsFound(t *testing.T) {
	t.Parallel()
	bin := build(t, "-tags", "defect")
	for _, s := range scenarios {
		t.Run(s.defect, func(t *testing.T) {
			t.Parallel()
			with, err := s.build(bin, t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			for range 3 { // the seed does not fix the timing of processes, so one run can miss it
				h := runIn(t, with, options{Seed: 0, Controllers: 3, Scenario: &s, Log: t.Logf})
				found := h.Check()
				if slices.ContainsFunc(found, func(v history.Violation) bool { return v.Law == s.law && strings.Contains(v.Text, s.text) }) {
					return
				}
				summary(h, found, t.Logf)
			}
			t.Errorf("nothing shows that law %d is broken", s.law)
		})
	}
}

// An entry of an earlier epoch needs a leader that loses and regains leadership between encoding
// the entry and passing it to Raft. No fault of a process is that precise, but the simulator is.
func TestTheSimulatorFindsASkippedEpochCheck(t *testing.T) {
	wantSimulatorFinds(t, "epoch", "law 4: proposed in term", "-test.run=TestLawsHoldUnderRandomFaults", "-sim.seeds=20")
}

func TestTheSimulatorFindsAServiceThatLosesItsDevices(t *testing.T) {
	wantSimulatorFinds(t, "restart", "has not kept the devices", "-test.run=TestLawsHoldWithServices")
}

func TestTheSimulatorFindsAStoppableJobThatIsNotRetried(t *testing.T) {
	wantSimulatorFinds(t, "retry", "has used 0 of its 3 retries", "-test.run=TestLawsHoldWhenTrainingsLoseTheirHosts")
}

func TestTheSimulatorFindsAPreemptionBesideAnIdleDevice(t *testing.T) {
	wantSimulatorFinds(t, "idle", "preempts on", "-test.run=TestNoJobWaitsBesideIdleDevices", "-sim.waits=100", "-sim.failfast")
}

// wantSimulatorFinds runs the tests of the simulator with a defect. They must fail with a text.
func wantSimulatorFinds(t *testing.T, defect, text string, args ...string) {
	program := filepath.Join(t.TempDir(), "sim-"+defect) // the name selects the defect
	compile := exec.Command("go", "test", "-c", "-tags", "defect", "-o", program, "rcd/jepsen/sim")
	compile.Env = append(os.Environ(), "CGO_ENABLED=0") // shares compiled packages with e2e.Build
	if out, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	out, err := exec.Command(program, args...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), text) {
		t.Errorf("the output lacks %q: %v\n%s", text, err, out)
	}
}

func TestFailoverPrintsARowForEachKindOfFault(t *testing.T) {
	t.Parallel()
	bin := build(t, "-tags", "defect")
	var out strings.Builder
	p := newProgram(t.Output())
	p.run(func() { failover(p, &out, bin, failoverOptions{kills: 1, stops: 1, cuts: 1, hosts: 2, writers: 1}) })
	rows := regexp.MustCompile(`(?m)^(killed|suspended|cut off) +1 +[1-9]`).FindAllString(out.String(), -1)
	if p.Failed() || len(rows) != 3 {
		t.Errorf("failed: %v; printed:\n%s", p.Failed(), &out)
	}
}
