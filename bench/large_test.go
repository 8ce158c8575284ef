package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"rcd/internal/testing/base"
	"rcd/jepsen/e2e"
)

var largeRuns = flag.Int("bench.large", 0, "how often to edit and run a project with 20,000 files; 0 measures nothing")

// largeProject creates a repository with 20,000 files of about 2 kB in 400 directories.
const largeProject = `
for d in $(seq 100 499); do
	mkdir -p src/part$d
	seq -f "value = compute($d, %g)" 4000 | split -d -l 80 --additional-suffix .py - src/part$d/m
done
echo out/ >.gitignore
git init -q && git -c core.bigFileThreshold=1 add . # writes one pack instead of 20,000 loose objects
git -c gc.auto=0 -c user.name=ann -c user.email=ann@example.com commit -qm first
git repack -dq
`

// TestALargeRepository times rc run --mirror after one edit. With -bench.against, it alternates between
// this build and another one, each with its own cluster and project.
func TestALargeRepository(t *testing.T) {
	if *largeRuns == 0 {
		t.Skip("measures only with -bench.large N")
	}
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	builds := []func(round int) time.Duration{startLargeProject(t, bin)}
	if *against != "" {
		other, err := base.Programs(*against)
		if err != nil {
			t.Fatal(err)
		}
		builds = append(builds, startLargeProject(t, e2e.Binaries{RC: filepath.Join(other, "rc"), RCD: filepath.Join(other, "rcd")}))
	}
	// A host starts deleting a job's inputs after 10 s, and ext4 is slow to create files until 5 s after it ends.
	// Without this pause, one build would pay for the other's background work.
	const pause = 25 * time.Second
	const warmUps = 2 // the first upload, and the first run with generated files
	for edit := range warmUps {
		for _, run := range builds {
			run(edit)
		}
	}
	afterPause, backToBack := make([]figures, len(builds)), make([]figures, len(builds))
	for round := range *largeRuns {
		for i, run := range builds {
			time.Sleep(pause)
			syscall.Sync()
			afterPause[i] = append(afterPause[i], run(warmUps+2*round))
			backToBack[i] = append(backToBack[i], run(warmUps+2*round+1))
		}
	}
	logTimes(t, "back to back", backToBack)
	logTimes(t, "after a pause", afterPause)
	t.Logf("machine: %s", machine(t))
}

// logTimes logs the times of this build, which come first, and compares them with those of the other one.
func logTimes(t *testing.T, what string, byBuild []figures) {
	ours := byBuild[0]
	slices.Sort(ours)
	t.Logf("%s: %v", what, ours)
	for _, theirs := range byBuild[1:] {
		slices.Sort(theirs)
		t.Logf("%s, the other build: %v; ratio %.2f", what, theirs, ours[len(ours)/2].Seconds()/theirs[len(theirs)/2].Seconds())
	}
}

// startLargeProject returns a function that edits a different file in each round, and times a job that
// returns the edited file as its result.
func startLargeProject(t *testing.T, bin e2e.Binaries) func(round int) time.Duration {
	c := e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: 1, OneFileSystem: true, Sessions: true})
	env := append(c.Env(e2e.AdminToken), "RC="+bin.RC, "RC_CA_PIN="+c.Pin(), "XDG_CACHE_HOME="+t.TempDir())
	l := &loop{t: t, project: localTree(t, largeProject), env: env}
	return func(round int) time.Duration {
		file, text := fmt.Sprintf("src/part%d/m00.py", 100+round%400), fmt.Sprint("round = ", round)
		if err := os.WriteFile(filepath.Join(l.project, file), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		leader := c.Leader().Addr
		begun := time.Now()
		l.run(leader, "$RC run --mirror sh -ec 'mkdir -p out; cp "+file+" out/result'")
		took := time.Since(begun).Round(time.Millisecond)
		if got := l.run("", "cat out/result"); got != text {
			t.Fatalf("the result is %q, want %q", got, text)
		}
		return took
	}
}
