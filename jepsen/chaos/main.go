package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/jepsen/e2e"
	"rcd/jepsen/faults"
	"rcd/jepsen/history"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == "failover" {
		os.Exit(failoverMain(os.Args[2:]))
	}
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: go run ./jepsen/chaos [flags]           inject random faults and check the laws")
		fmt.Fprintln(os.Stderr, "       go run ./jepsen/chaos failover [flags]  measure the loss of leaders")
		flag.PrintDefaults()
	}
	length := flag.Duration("time", time.Minute, "how long to inject random faults at least")
	overtime := flag.Duration("overtime", defaultOvertime, "how much longer to inject faults at most, until the run has exercised enough")
	seed := flag.Uint64("seed", rand.Uint64N(1000), "seed of the choice of faults and operations")
	controllers := flag.Int("controllers", 3, "number of controllers")
	distant := flag.Bool("distant", true, "make c1 a tie-breaker behind a link of 20 Mbit/s and 20 ms")
	nemesis := flag.String("nemesis", "", "kinds of faults, separated by commas (default: all)\n"+strings.Join(faults.Names(), " "))
	dir := flag.String("bin", "", "directory with rc and rcd to use, instead of building them; without -tags defect, clocks are always correct and hosts keep their boot ID")
	rate := flag.Float64("rate", 0, "also call the run void below this number of operations per second before the first fault")
	defect := flag.String("defect", "", "use programs that break a law, and faults that show it: "+defects())
	report := flag.String("report", "chaos.html", "file for the report")
	keep := flag.Bool("keep", false, "keep the logs and history.json beside the report, also if no law was broken")
	check := flag.String("check", "", "check the history.json of an earlier run, instead of starting a cluster")
	flag.Parse()
	kinds, err := faults.Find(*nemesis)
	if err == nil && flag.NArg() > 0 {
		err = fmt.Errorf("unexpected argument %q", flag.Arg(0))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		os.Exit(2)
	}
	if *check != "" {
		h, err := readHistory(*check)
		if err != nil {
			fmt.Fprintln(os.Stderr, "chaos:", err)
			os.Exit(2)
		}
		os.Exit(conclude(h, h.Check(), *report))
	}
	scenario := scenarioOf(*defect)
	if *defect != "" && scenario == nil {
		fmt.Fprintf(os.Stderr, "chaos: no such defect %q; use one of: %s\n", *defect, defects())
		os.Exit(2)
	}
	p := newProgram(os.Stderr)
	o := options{Time: *length, Overtime: *overtime, Seed: *seed, Controllers: *controllers, Distant: *distant, Rate: *rate, Faults: kinds, Evidence: *report + ".logs", Scenario: scenario, Log: printLine}
	var h *history.History
	var found []history.Violation
	p.run(func() {
		p.Cleanup(func() { // runs last, because stopping the cluster can fail, too
			if h != nil {
				found = h.Check()
			}
			if len(found) == 0 && p.Failed() {
				found = append(found, history.Violation{Text: p.reason})
				if h != nil {
					h.Other = found // for --check
				}
			}
			if len(found) > 0 || *keep {
				p.keepLogs(o.Evidence, h)
			}
		})
		bin, err := programs(p, *dir, "-tags", "defect")
		if err == nil && scenario != nil {
			bin, err = scenario.build(bin, p.TempDir())
		}
		if err != nil {
			p.Fatal(err)
		}
		o.Log("seed %d, %d controllers, %v", o.Seed, o.Controllers, o.Time)
		if h, err = run(p, bin, o); errors.Is(err, errVoid) {
			p.Log(err) // without the logs of the cluster
		} else if err != nil {
			p.Fatal(err)
		}
	})
	if h == nil {
		os.Exit(2)
	}
	os.Exit(conclude(h, found, *report))
}

// programs returns the programs in dir. If that is "", it builds them with more flags of go build.
func programs(p *program, dir string, flags ...string) (e2e.Binaries, error) {
	if dir == "" {
		p.Log("building rc and rcd")
		return e2e.Build(p.TempDir(), flags...)
	}
	return e2e.Binaries{RC: filepath.Join(dir, "rc"), RCD: filepath.Join(dir, "rcd")}, nil
}

func printLine(format string, args ...any) { fmt.Printf(format+"\n", args...) }

// readHistory reads the history that an earlier run has kept.
func readHistory(path string) (*history.History, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var h history.History
	if err := json.Unmarshal(text, &h); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	if len(h.Reads) == 0 {
		return nil, fmt.Errorf("%s contains no observations; use the history.json of a run with --keep", path)
	}
	return &h, nil
}

// conclude prints the result, writes the report and returns the exit code.
func conclude(h *history.History, found []history.Violation, report string) int {
	summary(h, found, printLine)
	if err := writeReport(report, h, found); err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		return 2
	}
	printLine("see %s", report)
	switch {
	case len(found) > 0:
		return 1
	case len(h.Lacks) > 0:
		return 2
	}
	return 0
}

// summary prints the result.
func summary(h *history.History, found []history.Violation, log func(string, ...any)) {
	log("%d faults, %d submits, %d reads, %d outputs, %d jobs", len(h.Faults), len(h.Submits), len(h.Reads), len(h.Outputs), len(h.Jobs))
	log("%d uses of devices, %d comparisons of digests", len(h.Uses), h.DigestComparisons())
	for _, c := range h.Exercised() {
		if c.N == 0 {
			c.What += ": NOT EXERCISED"
		}
		log("%8d %s", c.N, c.What)
	}
	leased := 0
	for _, r := range h.Reads {
		if slices.ContainsFunc(r.Devices, func(d history.Device) bool { return d.Lease != 0 }) {
			leased++
		}
	}
	log("%d %% of the reads found a device in use", 100*leased/max(len(h.Reads), 1))
	log("%s", describeOutages(h))
	var recovery time.Duration
	for _, f := range h.Faults {
		recovery = max(recovery, f.Ready-f.End)
	}
	log("all controllers were ready at most %.1f s after the end of a fault", recovery.Seconds())
	kinds := faultsByKind(h)
	for _, name := range slices.Sorted(maps.Keys(kinds)) {
		log("%8d faults %q", kinds[name], name)
	}
	printWaits(h, log)
	printOverloads(h, log)
	for _, v := range found {
		law := fmt.Sprintf("law %d is broken", v.Law)
		if v.Law == 0 {
			law = "error"
		}
		log("%s: %s", law, v.Text)
		for _, s := range v.Steps {
			log("  %9.3f s to %9.3f s  %s", s.From.Seconds(), s.To.Seconds(), s.Text)
		}
	}
	for _, lack := range h.Lacks {
		log("too little was exercised: %s", lack)
	}
	switch {
	case len(found) > 0:
	case len(h.Lacks) > 0:
		log("%v; give it a longer --overtime", errVoid)
	default:
		log("no law was broken")
	}
}
