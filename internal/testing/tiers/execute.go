package tiers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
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
}

// timeout ends a run that hangs, with the stacks of its goroutines.
func (e executor) timeout() time.Duration {
	if e.serial {
		return time.Hour
	}
	return 15 * time.Minute
}

// runAll first does the runs that need the machine alone, and then the others at the same time. It
// prints each run when it ends, and returns the results in the order of runs.
func (e executor) runAll(ctx context.Context, runs []run) ([]result, error) {
	if err := os.Mkdir(e.logs, 0o700); err != nil {
		return nil, err
	}
	results, errs := make([][]result, len(runs)), make([]error, len(runs))
	do := func(i int) {
		begun := time.Now()
		if results[i], errs[i] = e.runOne(ctx, runs[i], filepath.Join(e.logs, fmt.Sprint(i))); ctx.Err() == nil {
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
	var workers sync.WaitGroup
	// Two more than CPUs, because many tests wait for timeouts.
	for _, queue := range append(slices.Repeat([]chan int{ordinary}, runtime.GOMAXPROCS(0)+2), nice) {
		workers.Go(func() {
			for i := range queue {
				do(i)
			}
		})
	}
	workers.Wait()
	return slices.Concat(results...), errors.Join(errs...)
}

// runOne runs a test program once. A failed test is a result, not an error.
func (e executor) runOne(ctx context.Context, r run, logPath string) ([]result, error) {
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
	exit := cmd.Run()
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
	args := []string{e.program(r), "-test.v=test2json", "-test.paniconexit0", "-test.timeout=" + e.timeout().String(),
		"-test.run=^(" + strings.Join(r.tests, "|") + ")$"}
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
