package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rcd/internal/testing/tiers"
)

var bin Binaries

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == serveHTTP {
		fmt.Fprintln(os.Stderr, respondWithPID(os.Args[2]))
		os.Exit(1)
	}
	if len(os.Args) > 1 && os.Args[1] == asJob {
		if err := actAsJob(os.Args[2:]); err != nil {
			fmt.Println("failed:", err)
			os.Exit(1)
		}
		return
	}
	// Under nohup, the processes of the tests would ignore SIGHUP.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	// A pause of a busy machine must not cause an election, which clients report.
	os.Setenv("RCD_RAFT_MULTIPLIER", "2.5")
	dir, err := os.MkdirTemp("", "rc-e2e-")
	if err == nil {
		bin, err = Build(dir)
	}
	code := 1
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	} else {
		code = tiers.Run(m)
	}
	os.RemoveAll(dir)
	os.Exit(code)
}

// leastLines is the minimum number of lines that the job of a printer prints. It prints as fast as
// possible and continues until it is stopped, so that every fault happens in the middle of the
// output.
const leastLines = 200_000

// printer runs a job that prints numbered lines until the file stop exists, and then exits with 7.
type printer struct {
	c    *Cluster
	stop string
	run  *exec.Cmd
	out  *countingFile
	err  *bytes.Buffer
	done chan error
	job  string
	term uint64 // when the job started

	follow     *exec.Cmd
	followOut  *countingFile
	followErr  *bytes.Buffer
	followDone chan error
}

// countingFile stores output on disk, because it may have hundreds of megabytes.
type countingFile struct {
	*os.File
}

func newFile(t testing.TB, name string) *countingFile {
	f, err := os.Create(filepath.Join(t.TempDir(), name))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return &countingFile{f}
}

func (f *countingFile) size() int64 {
	info, err := f.Stat()
	if err != nil {
		return 0
	}
	return info.Size()
}

// startPrinter returns once rc run has printed the first lines and rc logs -f is running.
func startPrinter(t *testing.T, c *Cluster) *printer {
	t.Helper()
	p := &printer{c: c, stop: filepath.Join(c.SharedDir(), "stop"), done: make(chan error, 1), followDone: make(chan error, 1)}
	script := fmt.Sprintf(`i=0; while [ $i -lt %d ] || [ ! -e %s ]; do i=$((i+1)); echo "line $i"; `+
		`if [ $((i > %[1]d && i %% 200 == 0)) = 1 ] && [ -e %[2]s.slow ]; then sleep 0.02; fi; done; echo "last $i"; exit 7`, leastLines, p.stop)
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	t.Cleanup(cancel)
	cmd, _, stderr := c.RC(ctx, "run", "-d", "box:gpu0", "--", "sh", "-c", script)
	p.run, p.err, p.out = cmd, stderr, newFile(t, "run.out")
	cmd.Stdout = p.out.File
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { p.done <- cmd.Wait() }()
	c.Eventually("output of the job", func() error {
		if p.out.size() == 0 {
			return fmt.Errorf("no output")
		}
		return nil
	})
	p.term = c.Term()
	p.job = strings.Fields(strings.Split(c.MustRC("ps"), "\n")[1])[0]
	follow, _, followErr := c.RC(ctx, "logs", "-f", p.job)
	p.follow, p.followErr, p.followOut = follow, followErr, newFile(t, "follow.out")
	follow.Stdout = p.followOut.File
	if err := follow.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { p.followDone <- follow.Wait() }()
	c.Eventually("output of rc logs -f", func() error {
		if p.followOut.size() == 0 {
			return fmt.Errorf("no output")
		}
		return nil
	})
	return p
}

// slowDown lets the job pause between bursts of lines, except with -e2e.long. Tests call it once a
// long fault has begun, to leave the processors to other tests.
func (p *printer) slowDown() {
	if *long {
		return
	}
	if err := os.WriteFile(p.stop+".slow", nil, 0o600); err != nil {
		p.c.t.Fatal(err)
	}
}

// waitOutput waits until both readers have received new output.
func (p *printer) waitOutput() {
	p.c.t.Helper()
	run, follow := p.out.size(), p.followOut.size()
	p.c.Eventually("further output", func() error {
		if p.out.size() <= run || p.followOut.size() <= follow {
			return fmt.Errorf("rc run is still at %d bytes, rc logs -f at %d", p.out.size(), p.followOut.size())
		}
		return nil
	})
}

// finish stops the job and checks the output and the exit code. notices is the number of connection
// changes that rc may have reported. It must report at least one if a fault affected its
// connection. Additional changes of the leader on a busy machine are allowed.
func (p *printer) finish(t *testing.T, notices int) {
	t.Helper()
	if err := os.WriteFile(p.stop, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wait := func(name string, done chan error, stderr *bytes.Buffer) error {
		select {
		case err := <-done:
			return err
		case <-time.After(2 * time.Minute):
			t.Fatalf("%s did not end\n%s", name, stderr)
			return nil
		}
	}
	err := wait("rc run", p.done, p.err)
	if code := p.run.ProcessState.ExitCode(); code != 7 {
		t.Errorf("rc run exited with %d (%v), want the job's own 7\n%s", code, err, p.err)
	}
	if err := wait("rc logs -f", p.followDone, p.followErr); err != nil {
		t.Errorf("rc logs -f: %v\n%s", err, p.followErr)
	}
	checkLines(t, "rc run", p.out)
	checkLines(t, "rc logs -f", p.followOut)
	stored := newFile(t, "stored.out")
	logs, _, stderr := p.c.RC(context.Background(), "logs", p.job)
	logs.Stdout = stored.File
	if err := logs.Run(); err != nil {
		t.Errorf("rc logs: %v\n%s", err, stderr)
	}
	checkLines(t, "rc logs", stored)
	received := 0
	for _, line := range strings.Split(p.err.String(), "\n") {
		if strings.Contains(line, "reconnected") {
			received++
		}
	}
	changes := max(notices, int(p.c.Term()-p.term))
	if received < min(notices, 1) || received > changes {
		t.Errorf("rc run reported %d changes, want one line for each of %d:\n%s", received, changes, p.err)
	}
}

// checkLines requires "line 1" to "line N" and then "last N", with N ≥ leastLines.
func checkLines(t *testing.T, who string, f *countingFile) {
	t.Helper()
	text, err := os.ReadFile(f.Name())
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for len(text) > 0 {
		line, rest, found := bytes.Cut(text, []byte("\n"))
		if !found {
			t.Errorf("%s: the output ends inside a line after %d lines", who, n)
			return
		}
		text = rest
		if string(line) == fmt.Sprintf("last %d", n) && len(text) == 0 {
			if n < leastLines {
				t.Errorf("%s: only %d lines: the load was too small", who, n)
			}
			t.Logf("%s: %d lines, each once and in order", who, n)
			return
		}
		n++
		if string(line) != fmt.Sprintf("line %d", n) {
			t.Errorf("%s: unexpected text after %d lines: %.60q", who, n-1, line)
			return
		}
	}
	t.Errorf("%s: the output ends after %d lines without the last one", who, n)
}

func TestOutputAndExitCodeSurviveKilledLeader(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 2})
	p := startPrinter(t, c)
	c.Leader().End(syscall.SIGKILL)
	p.waitOutput()
	p.finish(t, 1)
}

func TestOutputAndExitCodeSurviveStoppedLeader(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 2})
	p := startPrinter(t, c)
	old := c.Leader()
	old.Signal(syscall.SIGSTOP)
	p.slowDown()
	// Output in flight from the old leader still arrives. Readers must not confuse it with output
	// from the new leader.
	c.Eventually("another leader", func() error {
		if c.Leader() == old { // it responded before the signal took effect
			return fmt.Errorf("%s still leads", old.ID)
		}
		return nil
	})
	p.waitOutput()
	old.Signal(syscall.SIGCONT)
	p.waitOutput()
	p.finish(t, 2) // rc may have been reading from the node that was stopped
	if out := c.MustRC("devices"); strings.Contains(out, "out of service") {
		t.Errorf("a leader that was resumed changed a device:\n%s", out)
	}
}

func TestOutputAndExitCodeSurviveCutLeaderPorts(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 2, Proxied: true})
	p := startPrinter(t, c)
	old := c.Leader()
	old.Peers.Cut(nil)
	old.HTTP.Cut(nil)
	p.slowDown()
	// The connections that the leader opens go through the proxies of the others, which still
	// forward them. So this is a cut in one direction.
	p.waitOutput()
	old.Peers.Heal()
	old.HTTP.Heal()
	p.waitOutput()
	p.finish(t, 2)
}

func TestOutputAndExitCodeSurviveCutAgentLink(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 2, Proxied: true})
	p := startPrinter(t, c)
	for _, n := range c.Nodes {
		n.Peers.Cut(fromAgent)
	}
	p.slowDown()
	// The test requires a real cut of 20 s. The output that the leader already has may still arrive.
	time.Sleep(10 * time.Second)
	before := p.out.size()
	time.Sleep(10 * time.Second)
	if after := p.out.size(); after != before {
		t.Errorf("the link is not cut: rc run received %d bytes", after-before)
	}
	for _, n := range c.Nodes {
		n.Peers.Heal()
	}
	p.waitOutput()
	p.finish(t, 0)
	if out := c.MustRC("devices"); strings.Contains(out, "out of service") {
		t.Errorf("a cut of 20 s put a device into quarantine:\n%s", out)
	}
}

// The leader is killed while many submissions are in flight; the client repeats each one with its
// request ID.
func TestSubmitDuringLeaderKillHappensOnce(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 2})
	const rounds, each = 3, 20
	for round := range rounds {
		var wg sync.WaitGroup
		for i := range each {
			wg.Add(1)
			go func() {
				defer wg.Done()
				ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
				defer cancel()
				mark := fmt.Sprintf("mark-%d-%d", round, i)
				cmd, stdout, stderr := c.RC(ctx, "run", "--select", "vram>=40G", "--", "echo", mark)
				if err := cmd.Run(); err != nil || stdout.String() != mark+"\n" {
					t.Errorf("rc run of %s: %v, stdout %q\n%s", mark, err, stdout, stderr)
				}
			}()
		}
		// Each round kills the leader at a different time.
		time.Sleep(time.Duration(20+60*round) * time.Millisecond)
		leader := c.Leader()
		leader.End(syscall.SIGKILL)
		wg.Wait()
		leader.Start(t)
		c.Leader()
	}
	jobs := c.MustRC("jobs", "-n", "200", "-o", "json")
	for round := range rounds {
		for i := range each {
			mark := fmt.Sprintf("%q", fmt.Sprintf("mark-%d-%d", round, i))
			if n := strings.Count(jobs, mark); n != 1 {
				t.Errorf("%s was submitted %d times", mark, n)
			}
		}
	}
}
