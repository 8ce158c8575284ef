package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/bench/internal/report"
	"rcd/jepsen/e2e"
)

var resultsRounds = flag.Int("bench.results", 0, "how often to measure the times of results; 0 measures nothing")

// Scripts that write into the current directory.
const (
	writeGigabyte = "head -c 1000000000 /dev/urandom >model"
	// The file is sparse, and differs in each MiB.
	writeTenGigabytes = `python3 -c '
with open("model", "wb") as f:
    for at in range(0, 10**10, 1 << 20):
        f.seek(at); f.write(str(at).encode())
    f.truncate(10**10)'`
	printTime = "date +%s%N"
)

// writeSmallFiles returns a script for files of 4 kB, with 100 in each directory.
func writeSmallFiles(n int) string {
	return fmt.Sprintf(`for d in $(seq %d); do mkdir $d; head -c 400000 /dev/urandom | split -b 4000 - $d/sample-; done`, n/100)
}

// twoHosts is a cluster with the hosts box and other.
type twoHosts struct {
	*e2e.Cluster
	t *testing.T
}

func startTwoHosts(t *testing.T, bin e2e.Binaries, controllers int) twoHosts {
	c := e2e.Start(t, bin, e2e.Options{Controllers: controllers, Devices: 1, OneFileSystem: true})
	c.Timeout = 10 * time.Minute
	c.AddHost("other", 2)
	c.WaitHosts()
	c.UntilRC("settings", "max_bundle_bytes", fmt.Sprint(16<<30))
	c.MustRC("settings", "max_bundle_share_bytes", fmt.Sprint(64<<30))
	c.MustRC("settings", "preempt_after_ms", "0")
	return twoHosts{c, t}
}

// run runs a script with these flags, and returns the ID of its job.
func (c twoHosts) run(script string, flags ...string) string {
	return strings.TrimSpace(c.MustRC(append(append([]string{"run", "--detach"}, flags...), "--", "sh", "-ec", script)...))
}

// printed returns the time that a job prints.
func (c twoHosts) printed(id string) time.Time {
	text := c.MustRC("logs", "-f", id)
	ns, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil {
		c.t.Fatalf("job %s printed %q", id, text)
	}
	return time.Unix(0, ns)
}

// move lets a job on box write results, and returns the time from its end to the start of a job with them on other.
func (c twoHosts) move(script string) time.Duration {
	first := c.run(script+"; sync; "+printTime, "-d", "box:gpu0", "--results", ".")
	started := c.printed(c.run(printTime, "-d", "other:gpu0", "--from", first))
	return started.Sub(c.printed(first))
}

// localTree returns a new directory in which a script has run.
func localTree(t *testing.T, script string) string {
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	syscall.Sync()
	return cmd.Dir
}

// counter returns a number from a file below /proc/PID of an agent.
func counter(t *testing.T, agent *e2e.Proc, file, name string) int64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pidOf(t, agent.DataDir), file))
	_, rest, _ := strings.Cut(string(text), name+":")
	var n int64
	if _, scanErr := fmt.Sscan(rest, &n); err != nil || scanErr != nil {
		t.Fatalf("%s in %s: %v", name, file, cmp.Or(err, scanErr))
	}
	return n
}

// TestResults measures the overhead of storing and moving job results. Each subtest prints its
// goal.
func TestResults(t *testing.T) {
	if *resultsRounds == 0 {
		t.Skip("measures only with -bench.results N")
	}
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("machine: %s", machine(t))
	t.Run("move", func(t *testing.T) { measureMove(t, bin) })
	t.Run("again", func(t *testing.T) { measureSecondSave(t, bin) })
	t.Run("files", func(t *testing.T) { measureGrowth(t, bin, writeSmallFiles(200_000)) })
	t.Run("large", func(t *testing.T) { measureGrowth(t, bin, writeTenGigabytes) })
	t.Run("handover", func(t *testing.T) { measureHandover(t, bin) })
}

// compareTimes logs two series, and the ratio of their medians with its goal.
func compareTimes(t *testing.T, measured, floor figures, goal float64) {
	t.Logf("%s; without results: %s", measured.percentiles(), floor.percentiles()) // sorts them
	ratio := measured[len(measured)/2].Seconds() / floor[len(floor)/2].Seconds()
	t.Log(report.Goal("the ratio", ratio, goal))
}

// measureMove compares 1 GB of results with a first --sync. Each has a new cluster, so that the disk does not fill.
func measureMove(t *testing.T, bin e2e.Binaries) {
	var moves, submits figures
	for range *resultsRounds {
		t.Run("results", func(t *testing.T) { moves = append(moves, startTwoHosts(t, bin, 3).move(writeGigabyte)) })
		t.Run("sync", func(t *testing.T) {
			c, dir := startTwoHosts(t, bin, 3), localTree(t, writeGigabyte)
			begun := time.Now()
			submits = append(submits, c.printed(c.run(printTime, "-d", "other:gpu0", "--sync", dir)).Sub(begun))
		})
	}
	if !t.Failed() {
		t.Logf("results %v, --sync %v", []time.Duration(moves), []time.Duration(submits))
		compareTimes(t, moves, submits, 1.25)
	}
}

// measureSecondSave measures what the agent writes to sockets and files for a second rc save.
func measureSecondSave(t *testing.T, bin e2e.Binaries) {
	const changed = 10_000_000
	c, steps := startTwoHosts(t, bin, 3), t.TempDir()
	id := c.run(fmt.Sprintf(`%s; %s save >/dev/null 2>&1; touch %s/saved
		until test -e %[3]s/again; do sleep 0.1; done
		dd if=/dev/urandom of=model bs=%d count=1 seek=33 conv=notrunc iflag=fullblock status=none
		%s; %[2]s save >/dev/null 2>&1; touch %[3]s/twice; exec sleep 600`, writeGigabyte, bin.RC, steps, changed, printTime+" >"+steps+"/begun"),
		"-d", "box:gpu0", "--results", ".")
	reached := func(step string) time.Time {
		var info os.FileInfo
		c.Eventually("the step "+step, func() (err error) { info, err = os.Stat(filepath.Join(steps, step)); return err })
		return info.ModTime()
	}
	reached("saved")
	before := counter(t, c.Agent, "io", "wchar")
	if err := os.WriteFile(filepath.Join(steps, "again"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	took := reached("twice").Sub(reached("begun"))
	sent := counter(t, c.Agent, "io", "wchar") - before
	c.MustRC("kill", id)
	t.Logf("sent %.1f MB in %v", float64(sent)/1e6, took)
	// An object at each end of the change, and the manifest.
	if sent > changed+3<<20 {
		t.Errorf("that is much more than the %d bytes that have changed", changed)
	}
}

// measureGrowth measures the peak memory of the agents that store and fetch the results of a script.
func measureGrowth(t *testing.T, bin e2e.Binaries, script string) {
	c := startTwoHosts(t, bin, 1)
	var before []int64
	for _, host := range c.Hosts {
		before = append(before, counter(t, host, "status", "VmRSS"))
	}
	t.Logf("the results reach the other host in %v", c.move(script))
	for i, host := range c.Hosts {
		grown := (counter(t, host, "status", "VmHWM") - before[i]) >> 10
		t.Logf("agent %s grows by %d MiB from %d MiB", host.ID, grown, before[i]>>10)
		t.Log(report.Goal("the memory growth in MiB", float64(grown), 64))
	}
}

// measureHandover measures the time from the submit of a job to its start, when it preempts one that has 2,000 files
// and has written nothing.
func measureHandover(t *testing.T, bin e2e.Binaries) {
	c, dir := startTwoHosts(t, bin, 3), localTree(t, writeSmallFiles(2000))
	handover := func(flags ...string) time.Duration {
		running := filepath.Join(t.TempDir(), "running")
		low := c.run("touch "+running+"; exec sleep 600", append(flags, "-d", "box:gpu0", "--sync", dir, "--preemptible")...)
		c.Eventually("the start", func() error { _, err := os.Stat(running); return err })
		syscall.Sync()
		pause(t, 100*time.Millisecond)
		begun := time.Now()
		took := c.printed(c.run(printTime, "-d", "box:gpu0")).Sub(begun)
		c.MustRC("kill", low)
		c.WaitReady(2)
		return took
	}
	var with, without figures
	for range 20 * *resultsRounds {
		with, without = append(with, handover()), append(without, handover("--no-results"))
	}
	compareTimes(t, with, without, 1.1)
}
