package tiers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"rcd/internal/testing/testbuild"
)

// An executor runs the test programs of one tier.
type executor struct {
	workspace
	seed   string
	logs   string // directory for the output of the runs
	serial bool   // one run at a time
	limits limits
}

// limits are the times after which something counts as hanging.
type limits struct {
	test time.Duration // the test is named; far above what the tests of its tier take
	run  time.Duration // the run ends with the stacks of its goroutines
	// niceRun replaces run at a low priority. Such a run may get no CPU while others run, so its time
	// and that of its tests begin when those have ended.
	niceRun time.Duration
}

func limitsOf(t tier) limits {
	switch t {
	case quick:
		return limits{test: time.Minute, run: 15 * time.Minute, niceRun: 15 * time.Minute}
	case full:
		// On two slow CPUs, shared with the other runs, jepsen/e2e can take 40 minutes.
		return limits{test: 4 * time.Minute, run: time.Hour, niceRun: 15 * time.Minute}
	}
	// Without KVM, the tests of jepsen/internal/vm take more than an hour and a half.
	return limits{test: 15 * time.Minute, run: 3 * time.Hour, niceRun: time.Hour}
}

// spread divides each run that only computes among up to cpus processes, because a process runs most of
// its tests one after another.
func spread(runs []run, cpus int) (spread []run) {
	for _, r := range runs {
		n := min(cpus, len(r.tests))
		if !r.nice || n == 1 {
			spread = append(spread, r)
			continue
		}
		for first := range n {
			share := r
			share.tests = nil
			for i := first; i < len(r.tests); i += n {
				share.tests = append(share.tests, r.tests[i])
			}
			spread = append(spread, share)
		}
	}
	return spread
}

// runAll first does the runs that need the machine alone, and then the others at the same time. It
// prints each run when it ends, and returns the results in the order of runs.
func (e executor) runAll(ctx context.Context, runs []run) ([]result, error) {
	if err := os.Mkdir(e.logs, 0o700); err != nil {
		return nil, err
	}
	cpus := runtime.GOMAXPROCS(0)
	if !e.serial {
		runs = spread(runs, cpus)
	}
	var crowded atomic.Bool // runs with the normal priority have the CPUs
	results, errs := make([][]result, len(runs)), make([]error, len(runs))
	do := func(i int) {
		begun := time.Now()
		results[i], errs[i] = e.runOne(ctx, runs[i], filepath.Join(e.logs, fmt.Sprint(i)), &crowded)
		if ctx.Err() == nil {
			out.Print(describeRun(runs[i], results[i], time.Since(begun)))
		}
	}
	ordinary, nice := make(chan int, len(runs)), make(chan int, len(runs))
	for i, r := range runs {
		switch {
		case r.alone || e.serial:
			do(i)
		case r.nice:
			nice <- i
		default:
			ordinary <- i
		}
	}
	close(ordinary)
	close(nice)
	start := func(queue <-chan int, n int) *sync.WaitGroup {
		var workers sync.WaitGroup
		for range n {
			workers.Go(func() {
				for i := range queue {
					do(i)
				}
			})
		}
		return &workers
	}
	crowded.Store(true)
	computing := start(nice, cpus)
	start(ordinary, cpus+2).Wait() // more than CPUs, because many tests wait for timeouts
	crowded.Store(false)
	computing.Wait()
	return slices.Concat(results...), errors.Join(errs...)
}

// runOne runs a test program once. A failed test is a result, not an error.
func (e executor) runOne(ctx context.Context, r run, logPath string, crowded *atomic.Bool) ([]result, error) {
	// With a pipe instead of a file, a process that a test leaves behind would delay the end.
	log, err := os.Create(logPath)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()
	cmd, err := e.command(ctx, r)
	if err != nil {
		return nil, err
	}
	cmd.Stdout, cmd.Stderr = log, log
	exit := e.supervise(cmd, r, io.NewSectionReader(log, 0, math.MaxInt64), crowded)
	if _, err := log.Seek(0, 0); err != nil {
		return nil, err
	}
	convert := exec.CommandContext(ctx, e.test2json(), "-t")
	convert.Stdin = log
	events, err := convert.Output()
	if err != nil {
		return nil, fmt.Errorf("test2json: %w", err)
	}
	results, err := readResults(r, events, exit)
	for i := range results {
		if r.fuzz && onlyOutOfTime(results[i]) {
			results[i].outcome = passed
		}
	}
	return results, err
}

// supervise runs the command of a run, and applies the limits that its -test.timeout cannot.
func (e executor) supervise(cmd *exec.Cmd, r run, output io.Reader, crowded *atomic.Bool) error {
	if err := cmd.Start(); err != nil {
		return err
	}
	w := newWatch(output, e.limits.test)
	interval := min(e.limits.test, time.Second)
	left := e.limits.niceRun
	stop := every(interval, func() {
		if r.nice && crowded.Load() {
			return
		}
		for _, t := range w.advance(interval) {
			out.Printf("slow %6.1fs  %s %s is still running\n     if it hangs, kill -QUIT %d ends it and shows where", t.took.Seconds(), r.pkg, t.name, cmd.Process.Pid)
		}
		left -= interval
		if r.nice && left <= 0 {
			left = time.Minute
			out.Printf("%s has exceeded its limit of %s", r.pkg, e.limits.niceRun)
			_ = cmd.Process.Signal(syscall.SIGQUIT) // it may have exited
		}
	})
	defer stop()
	return cmd.Wait()
}

// onlyOutOfTime reports whether a fuzz target has used all its time without a finding. Go sometimes
// reports the end of that time as a failure, because it compares the errors of two contexts that do not
// end at the same moment. A finding always has more text.
func onlyOutOfTime(r result) bool {
	var messages []string
	for line := range strings.Lines(r.output) {
		if !strings.HasPrefix(line, "fuzz: elapsed: ") {
			messages = append(messages, strings.TrimSpace(line))
		}
	}
	return r.took >= fuzzTime && slices.Equal(messages, []string{context.DeadlineExceeded.Error()})
}

func (e executor) command(ctx context.Context, r run) (*exec.Cmd, error) {
	args := []string{e.program(r), "-test.v=test2json", "-test.paniconexit0", "-test.run=^(" + strings.Join(r.tests, "|") + ")$"}
	if r.alone {
		args = append(args, "-test.parallel=1")
	}
	if r.fuzz { // an input that fails is written to testdata/fuzz of the package
		args = append(args, "-test.fuzzcachedir="+filepath.Join(e.dir, "corpus", r.pkg))
	}
	seed := e.seed
	for _, variable := range r.env {
		if own, ok := strings.CutPrefix(variable, "RC_SEED="); ok {
			seed = own
		}
	}
	for _, flag := range r.flags {
		args = append(args, strings.ReplaceAll(flag, "$RC_SEED", seed))
	}
	if r.nice {
		args = append([]string{"nice", "-n", "19"}, args...)
	} else {
		args = slices.Insert(args, 1, "-test.timeout="+e.limits.run.String())
	}
	if r.wrapper != "" {
		wrapper, err := filepath.Abs(r.wrapper)
		if err != nil {
			return nil, err
		}
		args = append([]string{wrapper}, args...)
	}
	dir, err := filepath.Abs(r.pkg)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "RC_SEED="+seed, "RAPID_SEED="+seed, testbuild.Variable+"="+e.builds())
	if r.race {
		cmd.Env = append(cmd.Env, "GORACE=atexit_sleep_ms=0") // by default, each process of a test waits for a second
	}
	cmd.Env = slices.Concat(cmd.Env, []string{"PATH=" + e.path(r)}, r.env)
	return cmd, nil
}

// path returns the PATH of a run, which hides the programs that it must not use.
func (e executor) path(r run) string {
	var dirs []string
	if !r.alone {
		dirs = append(dirs, e.refusing("go"))
	}
	if !r.docker {
		dirs = append(dirs, e.refusing("docker"), e.refusing("podman"))
	}
	return strings.Join(append(dirs, os.Getenv("PATH")), string(os.PathListSeparator))
}
