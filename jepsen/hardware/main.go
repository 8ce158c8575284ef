package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"
	"time"
)

// Exit codes.
const (
	exitFailed = 1 // a check failed
	exitNotRun = 2 // the checks could not run, or not all of them
)

type options struct {
	bin    string // the directory of rc, rcd and work
	gpu    int    // the index in nvidia-smi, or anyGPU
	python string
	run    *regexp.Regexp
	report string
	// patience is how long a check waits for anything.
	patience time.Duration
}

func parseOptions() options {
	o := options{run: regexp.MustCompile("")}
	self, _ := os.Executable() // without it, -bin is the working directory
	flag.StringVar(&o.bin, "bin", filepath.Dir(self), "`directory` that contains rc, rcd and work")
	flag.IntVar(&o.gpu, "gpu", anyGPU, "`index` of the GPU in nvidia-smi, or -1 for the first idle GPU")
	flag.StringVar(&o.python, "python", "python3", "`interpreter` for the PyTorch and JAX checks")
	flag.StringVar(&o.report, "report", "rc-gpu-report.txt", "`file` for the report")
	flag.DurationVar(&o.patience, "timeout", time.Minute, "how long a check waits for each step")
	flag.Func("run", "run only the checks whose names match this regular `expression`", func(text string) (err error) {
		o.run, err = regexp.Compile(text)
		return err
	})
	flag.Parse()
	if flag.NArg() > 0 {
		flag.Usage()
		os.Exit(exitNotRun)
	}
	return o
}

func main() {
	o := parseOptions()
	// A closed terminal or pipe must not prevent the cleanup.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	start := run
	if needsNamespace() {
		start = runInNamespace
	}
	code, err := start(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "rc-gpu-test:", err)
	}
	os.Exit(code)
}

// run runs the checks, and returns the exit code.
func run(ctx context.Context, o options) (code int, err error) {
	selected := selectChecks(o.run)
	if len(selected) == 0 {
		return exitNotRun, fmt.Errorf("no check matches %q; the checks are %s", o.run, namesOf(checks))
	}
	gpu, err := chooseGPU(ctx, o.gpu)
	if err != nil {
		return exitNotRun, err
	}
	file, err := os.Create(o.report)
	if err != nil {
		return exitNotRun, fmt.Errorf("%w; choose another file with -report", err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	c, err := newCluster(ctx, o, gpu)
	if err != nil {
		return exitNotRun, err
	}
	defer func() {
		if closeErr := c.close(); closeErr != nil {
			code, err = max(code, exitFailed), errors.Join(err, closeErr)
		}
	}()

	r := newReport(io.MultiWriter(file, os.Stdout), c)
	if start := c.try(startCluster); start.verdict != passed {
		r.add("start", start)
		return exitNotRun, errors.New("the cluster did not start, so no check ran")
	}
	for _, next := range selected {
		if reason := gpu.whyNoParts(); next.parts > 0 && reason != "" {
			r.add(next.name, result{skipped, reason})
			continue
		}
		if ready := c.try(func(t *trial) string { return t.prepare(next.parts) }); ready.verdict != passed {
			r.add(next.name, ready)
			r.finish()
			return exitNotRun, errors.New("stopped before all checks had run")
		}
		r.add(next.name, c.try(next.run))
	}
	r.finish()
	if ctx.Err() != nil {
		return exitNotRun, errors.New("interrupted")
	}
	fmt.Println("\nThe report is in", o.report)
	if r.count[failed] > 0 {
		return exitFailed, nil
	}
	return 0, nil
}

// output runs a program. Its error includes what the program printed to stderr.
func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, exit.Stderr)
	}
	return string(out), err
}
