package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/clock"
	"rcd/internal/testing/sandbox"
	"rcd/jepsen/e2e"
)

var options struct {
	rounds, agents                  int
	idle                            time.Duration
	only, profile, programs, config string
}

// interrupt ends with the first signal that would end the program.
var interrupt = context.Background()

// exitIfInterrupted ends the test after a signal, so that it stops its clusters and removes its directories.
func exitIfInterrupted(t *testing.T) {
	if interrupt.Err() != nil {
		t.SkipNow()
	}
}

// pause sleeps, unless a signal ends the test.
func pause(t *testing.T, d time.Duration) {
	_ = clock.Sleep(interrupt, d)
	exitIfInterrupted(t)
}

// hideInheritedFiles keeps the caller's open files from the measured programs, as systemd does.
// Otherwise, a high descriptor would enlarge their descriptor tables in advance, and so hide the
// time that the kernel needs for that.
func hideInheritedFiles() {
	const firstAfterStderr = 3
	if err := unix.CloseRange(firstAfterStderr, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC); err != nil {
		fmt.Fprintln(os.Stderr, "bench: warning: the measured programs inherit this process's open files:", err)
	}
}

func main() {
	hideInheritedFiles()
	sandbox.Init()
	if len(os.Args) > 1 && commands[os.Args[1]] != nil {
		os.Exit(commands[os.Args[1]](os.Args[2:]))
	}
	flags := flag.NewFlagSet("bench", flag.ExitOnError)
	flags.Usage = func() {
		fmt.Fprint(os.Stderr, "Usage: go run ./bench [FLAG]...\n       go run ./bench peers|growth|overload|elections|links|mirror|distant [-h] [FLAG]...\n\n")
		flags.PrintDefaults()
	}
	flags.IntVar(&options.rounds, "rounds", 5, "how often to measure each figure; the table has the medians")
	flags.StringVar(&options.only, "only", "", "measure only this group: jobs, output, array or idle")
	flags.StringVar(&options.programs, "programs", "", programsHelp)
	flags.StringVar(&options.config, "config", os.DevNull, "configuration file for the controllers")
	flags.IntVar(&options.agents, "agents", 1000, "agents of the large idle cluster")
	flags.DurationVar(&options.idle, "idle", 10*time.Second, "how long to measure an idle controller")
	flags.StringVar(&options.profile, "profile", "", "directory for CPU profiles of the leader, one for each figure (needs perf)")
	flags.Parse(os.Args[1:])
	if flags.NArg() > 0 {
		flags.Usage()
		os.Exit(2)
	}
	var stop context.CancelFunc
	interrupt, stop = interruptible()
	defer stop()
	// The clusters of e2e belong to a test: it owns their directories and processes.
	os.Args = []string{os.Args[0], "-test.timeout=0"}
	testing.Main(func(string, string) (bool, error) { return true, nil }, []testing.InternalTest{{Name: "bench", F: table}}, nil, nil)
}

// figure is a row of the table.
type figure struct {
	name, unit string
	more       bool    // more is better
	bar        float64 // the goal for the ratio, or for the value if there is no floor; 0: none
	measure    func() float64
	floor      func() float64 // nil: there is none
}

// format returns a value with its unit, and without an exponent.
func (f figure) format(value float64) string {
	if value >= 100 {
		return fmt.Sprintf("%.0f %s", value, f.unit)
	}
	return fmt.Sprintf("%.3g %s", value, f.unit)
}

// table prints every figure with its floor. Both are measured alternately, so that a change of the load on the machine
// affects both.
func table(t *testing.T) {
	t.Cleanup(func() { // runs after all others
		if interrupt.Err() != nil {
			os.Exit(exitInterrupted)
		}
	})
	bin := programs(t)
	fmt.Printf("%s; %s\n", machine(t), time.Now().Format(time.DateOnly))
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "figure\trc\tfloor\tratio\tgoal")
	for _, group := range []struct {
		name    string
		figures func(*testing.T, e2e.Binaries) []figure
	}{{"jobs", jobs}, {"output", output}, {"array", arrays}, {"idle", idle}} {
		if options.only == "" || options.only == group.name {
			t.Run(group.name, func(t *testing.T) { measure(t, out, group.figures(t, bin)) })
			exitIfInterrupted(t)
		}
	}
	out.Flush()
	fmt.Println(machine(t))
}

// programs returns the programs to measure.
func programs(t *testing.T) e2e.Binaries {
	dir := options.programs
	if dir == "" {
		dir = filepath.Join(t.TempDir(), "bin")
		if err := build(interrupt, dir); err != nil {
			exitIfInterrupted(t)
			t.Fatal(err)
		}
	}
	return e2e.Binaries{RC: filepath.Join(dir, "rc"), RCD: filepath.Join(dir, "rcd")}
}

// start starts a cluster of three controllers.
func start(t *testing.T, bin e2e.Binaries, devices int) *e2e.Cluster {
	return e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: devices, Env: []string{"RCD_CONFIG=" + options.config}})
}

func measure(t *testing.T, out io.Writer, all []figure) {
	for _, f := range all {
		var measured, floors, ratios []float64
		for range options.rounds {
			exitIfInterrupted(t)
			measured = append(measured, f.measure())
			if f.floor != nil {
				floors = append(floors, f.floor())
				ratios = append(ratios, measured[len(measured)-1]/floors[len(floors)-1])
			}
		}
		row := []string{f.name, f.format(median(measured)), "", "", ""}
		if f.floor != nil {
			row[2], row[3] = f.format(median(floors)), fmt.Sprintf("%.2f", median(ratios))
		}
		if f.bar > 0 {
			row[4] = fmt.Sprintf("%s %g", map[bool]string{true: "at least", false: "at most"}[f.more], f.bar)
		}
		fmt.Fprintln(out, strings.Join(row, "\t"))
		fmt.Fprintf(os.Stderr, "%s: %.3g, floor %.3g\n", f.name, measured, floors)
	}
}

func median(all []float64) float64 {
	sorted := slices.Sorted(slices.Values(all))
	return sorted[len(sorted)/2]
}

// figures are durations.
type figures []time.Duration

func (f figures) String() string {
	slices.Sort(f)
	return fmt.Sprintf("median %v, maximum %v, of %d", f[len(f)/2].Round(10*time.Microsecond), f[len(f)-1].Round(10*time.Microsecond), len(f))
}

// machine describes the machine of the measurement.
func machine(t testing.TB) string {
	load, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		load = []byte("load unknown")
	}
	return fmt.Sprintf("%d cores, load %s, fsync %s", runtime.NumCPU(), strings.Join(strings.Fields(string(load))[:3], " "), syncs(t, 200))
}

// syncs measures appends of 4 KiB with fsync in the directory of the test.
func syncs(t testing.TB, n int) figures {
	f, err := os.Create(filepath.Join(t.TempDir(), "sync"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var all figures
	block := make([]byte, 4096)
	for range n {
		begun := time.Now()
		if _, err := f.Write(block); err != nil {
			t.Fatal(err)
		}
		if err := f.Sync(); err != nil {
			t.Fatal(err)
		}
		all = append(all, time.Since(begun))
	}
	return all
}
