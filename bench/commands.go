package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"rcd/bench/internal/elections"
	"rcd/bench/internal/growth"
	"rcd/bench/internal/links"
	"rcd/bench/internal/overload"
	"rcd/bench/internal/peers"
	"rcd/internal/testing/sandbox"
)

const programsHelp = "directory with the programs rc and rcd to measure, instead of building them"

// commands are the measurements that print a Markdown table. Each returns the exit code.
var commands = map[string]func(args []string) int{
	"peers": peersCommand, "growth": growthCommand, "overload": overloadCommand, "links": linksCommand, "mirror": mirrorCommand,
	"elections": electionsCommand, "distant": distantCommand,
}

// newFlags returns the flags of a command, with -programs.
func newFlags(name, usage string, programs *string) *flag.FlagSet {
	flags := flag.NewFlagSet(name, flag.ExitOnError)
	flags.StringVar(programs, "programs", "", programsHelp)
	flags.Usage = func() {
		fmt.Fprintf(os.Stderr, "Usage: go run ./bench %s [FLAG]...\n\n%s\n\n", name, usage)
		flags.PrintDefaults()
	}
	return flags
}

func peersCommand(args []string) int {
	var o peers.Options
	flags := newFlags("peers", "Measure rc beside Slurm and etcd, if they are installed. Slurm needs root.", &o.Programs)
	flags.Func("against", "compare with the rc and rcd in this `directory` instead", func(dir string) (err error) {
		o.Against, err = filepath.Abs(dir)
		return err
	})
	flags.BoolVar(&o.Small, "small", false, "use small sizes, only to see that the rows work")
	flags.Func("only", "measure only these `rows`, separated by commas: "+strings.Join(peers.Rows(), ", "), func(text string) error {
		o.Rows = strings.Split(text, ",")
		return peers.CheckRows(o.Rows)
	})
	return execute(flags, args, &o.Programs, func(ctx context.Context) error { return peers.Run(ctx, o, os.Stdout, os.Stderr) })
}

func growthCommand(args []string) int {
	o := growth.Options{
		Devices: []int{100, 1000, 10_000}, Jobs: []time.Duration{30 * time.Second, 10 * time.Minute}, Window: 8 * time.Second,
		Printing: []int{20, growth.RunningJobs},
	}
	flags := newFlags("growth", "Measure the controllers while all simulated devices keep running jobs.", &o.Programs)
	words := func(text string) []string { return strings.FieldsFunc(text, func(r rune) bool { return r == ',' }) }
	counts := func(into *[]int, limit int) func(string) error {
		return func(text string) error {
			*into = nil
			for _, word := range words(text) {
				n, err := strconv.Atoi(word)
				if err != nil || n < 1 || n > limit {
					return fmt.Errorf("%q is not a number from 1 to %d", word, limit)
				}
				*into = append(*into, n)
			}
			return nil
		}
	}
	flags.Func("job", "`durations` of a job, separated by commas; empty: none (default 30s,10m)", func(text string) error {
		o.Jobs = make([]time.Duration, len(words(text)))
		for i, word := range words(text) {
			if err := atLeastASecond(&o.Jobs[i])(word); err != nil {
				return err
			}
		}
		return nil
	})
	flags.Func("window", fmt.Sprintf("`duration` for which CPU time and jobs are counted (default %v)", o.Window), atLeastASecond(&o.Window))
	flags.Func("devices", "`sizes` of the clusters, separated by commas (default 100,1000,10000)", counts(&o.Devices, 1_000_000))
	flags.Func("printing", "`numbers` of printing jobs among 1000 running ones, separated by commas; empty: none (default 20,1000)",
		counts(&o.Printing, growth.RunningJobs))
	return execute(flags, args, &o.Programs, func(ctx context.Context) error { return growth.Run(ctx, o, os.Stdout, os.Stderr) })
}

func overloadCommand(args []string) int {
	o := overload.Options{Job: 30 * time.Second}
	flags := newFlags("overload", "Measure availability under floods, replays and reconnects. scripts/build-bench writes the directories.", &o.Programs)
	flags.Func("against", "also measure the programs in this `directory`", func(dir string) (err error) {
		o.Against, err = filepath.Abs(dir)
		return err
	})
	flags.BoolVar(&o.Small, "small", false, "use small sizes, only to see that the rows work")
	flags.Float64Var(&o.Multiplier, "multiplier", 1, "--raft-multiplier of the controllers in the rows starved, large and saturated")
	flags.Func("job", fmt.Sprintf("`duration` of a job in the row saturated (default %v)", o.Job), atLeastASecond(&o.Job))
	flags.StringVar(&o.Logs, "logs", "", "`directory` in which to keep the logs of the controllers")
	flags.Func("only", "measure only these `rows`, separated by commas: "+strings.Join(overload.Rows(), ", "), func(text string) error {
		o.Rows = strings.Split(text, ",")
		return overload.CheckRows(o.Rows)
	})
	return execute(flags, args, &o.Programs, func(ctx context.Context) error { return overload.Run(ctx, o, os.Stdout, os.Stderr) })
}

func electionsCommand(args []string) int {
	var o elections.Options
	flags := newFlags("elections", "Measure the time to the next write on slow disks, beside etcd if it is installed. It needs strace.", &o.Programs)
	flags.Func("against", "compare with the rc and rcd in this `directory` instead", func(dir string) (err error) {
		o.Against, err = filepath.Abs(dir)
		return err
	})
	flags.Func("syncs", "`durations` to add to each disk sync, separated by commas (default 1ms,30ms,70ms,100ms,200ms; with -against, 0)",
		func(text string) (err error) {
			o.Syncs, err = elections.ParseSyncs(text)
			return err
		})
	flags.Func("only", "measure only these `faults`, separated by commas: "+strings.Join(elections.Faults(), ", "), func(text string) error {
		o.Faults = strings.Split(text, ",")
		return elections.CheckFaults(o.Faults)
	})
	flags.Func("samples", "`number` of samples for each row and system (default 5; with -against, 21)", atLeastOne(&o.Samples))
	flags.Func("parallel", "`number` of clusters with syncs above 1ms that may run concurrently (default 8)", atLeastOne(&o.Parallel))
	flags.StringVar(&o.Logs, "logs", "", "`directory` in which to keep the logs of the servers")
	return execute(flags, args, &o.Programs, func(ctx context.Context) error { return elections.Run(ctx, o, os.Stdout, os.Stderr) })
}

func linksCommand(args []string) int {
	var o links.Options
	flags := newFlags("links", "Measure --sync beside rc cp, between machines with equal links. It needs root and iproute2.", &o.Programs)
	flags.IntVar(&o.Controllers, "controllers", 3, "`number` of controllers: 3 or 5")
	flags.IntVar(&o.Mbit, "rate", 200, "`Mbit/s` of each link, in each direction")
	flags.IntVar(&o.MB, "size", 160, "`MB` of the file")
	flags.Func("only", "measure only these `rows`, separated by commas: "+strings.Join(links.Rows(), ", "), func(text string) error {
		o.Rows = strings.Split(text, ",")
		return nil
	})
	return execute(flags, args, &o.Programs, func(ctx context.Context) error { return links.Run(ctx, o, os.Stdout, os.Stderr) })
}

func mirrorCommand(args []string) int {
	var o links.MirrorOptions
	flags := newFlags("mirror", "Compare --mirror with --sync . --fetch on slow controller links. It needs root, git and iproute2.", &o.Programs)
	flags.IntVar(&o.Mbit, "rate", 100, "`Mbit/s` of each controller's link, in each direction")
	flags.IntVar(&o.MB, "size", 24, "`MB` of results per run")
	flags.IntVar(&o.Runs, "runs", 3, "`number` of measured runs for each row")
	return execute(flags, args, &o.Programs, func(ctx context.Context) error { return links.RunMirror(ctx, o, os.Stdout) })
}

func distantCommand(args []string) int {
	o := links.DistantOptions{Runs: 3}
	flags := newFlags("distant", "Measure a laptop 60 ms from the cluster, beside rsync. It needs root, git, iproute2, rsync and sshd.", &o.Programs)
	flags.BoolVar(&o.Small, "small", false, "use small sizes, only to see that the rows work")
	flags.Func("runs", "`number` of runs for each row and tool; the row large runs once (default 3)", atLeastOne(&o.Runs))
	flags.Func("only", "measure only these `rows`, separated by commas: "+strings.Join(links.DistantRows(), ", "), func(text string) error {
		o.Rows = strings.Split(text, ",")
		return links.CheckDistantRows(o.Rows)
	})
	return execute(flags, args, &o.Programs, func(ctx context.Context) error {
		return links.RunDistant(ctx, o, os.Stdout, os.Stderr)
	})
}

func atLeastASecond(into *time.Duration) func(string) error {
	return func(text string) (err error) {
		if *into, err = time.ParseDuration(text); err == nil && *into < time.Second {
			err = errors.New("it must be at least 1s")
		}
		return err
	}
}

func atLeastOne(into *int) func(string) error {
	return func(text string) error {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return errors.New("it must be a whole number, at least 1")
		}
		*into = n
		return nil
	}
}

// exitInterrupted is the exit code after a signal, as in a shell after Ctrl-C.
const exitInterrupted = 130

// interruptible returns a context that ends at a signal, which then does not end the program.
func interruptible() (context.Context, context.CancelFunc) {
	// With SIGPIPE, a reader such as head does not end the program before it has cleaned up.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	return signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
}

// execute parses the flags, runs a measurement until it ends or is interrupted, and returns the exit code.
func execute(flags *flag.FlagSet, args []string, programs *string, measure func(context.Context) error) int {
	if err := flags.Parse(args); err != nil || flags.NArg() > 0 {
		flags.Usage()
		return 2
	}
	ctx, stop := interruptible()
	defer stop()
	code, err := inSandbox(ctx, append([]string{flags.Name()}, args...), programs, measure)
	switch {
	case ctx.Err() != nil:
		return exitInterrupted
	case err != nil:
		fmt.Fprintln(os.Stderr, "bench:", err)
		return 1
	}
	return code
}

// inSandbox builds the programs unless -programs is set, and runs the benchmark in new namespaces
// if it can create them.
func inSandbox(ctx context.Context, args []string, programs *string, measure func(context.Context) error) (code int, err error) {
	if sandbox.Isolated() {
		return 0, measure(ctx)
	}
	dir, err := os.MkdirTemp("", "bench-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if *programs == "" {
		fmt.Fprintln(os.Stderr, "building the programs")
		*programs = filepath.Join(dir, "bin")
		if err := build(ctx, *programs); err != nil {
			return 0, err
		}
	}
	if *programs, err = filepath.Abs(*programs); err != nil {
		return 0, err
	}
	for _, name := range []string{"rc", "rcd"} {
		if _, err := exec.LookPath(filepath.Join(*programs, name)); err != nil {
			return 0, fmt.Errorf("%w; give -programs the directory that scripts/build writes", err)
		}
	}
	load, _ := os.ReadFile("/proc/loadavg") // only for information
	fmt.Printf("%s, %d cores, load %.4s\n", time.Now().Format(time.DateOnly), runtime.NumCPU(), load)
	code, err = sandbox.Isolate(ctx, dir, append(args, "-programs", *programs)...)
	if errors.Is(err, sandbox.ErrNoNamespaces) {
		fmt.Fprintf(os.Stderr, "%v; measuring on the loopback interface of this machine\n", err)
		return 0, measure(ctx)
	}
	return code, err
}

// build compiles the programs into dir. rc and rcd are built with scripts/build, so they
// match the binaries that users run.
func build(ctx context.Context, dir string) error {
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "rcd").Output()
	if err != nil {
		return fmt.Errorf("find the repository: %w; run the command in a clone, or use -programs", err)
	}
	script := exec.CommandContext(ctx, filepath.Join(strings.TrimSpace(string(root)), "scripts", "build-bench"), dir)
	script.Env = append(os.Environ(), "GOTMPDIR="+filepath.Dir(dir))
	script.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	script.Cancel = func() error { return syscall.Kill(-script.Process.Pid, syscall.SIGKILL) } // with its compilers
	if text, err := script.CombinedOutput(); err != nil {
		return fmt.Errorf("scripts/build-bench: %w\n%s", err, text)
	}
	return nil
}
