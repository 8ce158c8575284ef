package tiers

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// out prints progress and results. It is safe for concurrent use.
var out = log.New(os.Stdout, "", 0)

// options are the arguments of ./scripts/test.
type options struct {
	full, long, fuzz, only bool
	frameworks             bool
	run                    string // selects tests of the tier frameworks
	slowest                int
	parts                  parts
}

// tiers returns the tiers that the options request, in the order in which they run.
func (o options) tiers() ([]tier, error) {
	var tiers []tier
	switch {
	case o.long:
		tiers = []tier{quick, full, long}
	case o.full:
		tiers = []tier{quick, full}
	case !o.fuzz && !o.frameworks:
		tiers = []tier{quick}
	}
	if o.only && len(tiers) > 0 {
		tiers = tiers[len(tiers)-1:]
	}
	if o.frameworks {
		tiers = append(tiers, frameworks)
	}
	if o.fuzz {
		tiers = append(tiers, fuzzing)
	}
	if o.run != "" && !slices.Equal(tiers, []tier{frameworks}) {
		return nil, errors.New("with --frameworks, -run selects only tests of that tier; leave out the other tiers")
	}
	if o.parts == nil {
		return tiers, nil
	}
	switch tiers = slices.DeleteFunc(tiers, func(t tier) bool { return !t.hasParts() }); len(tiers) {
	case 0:
		return []tier{long}, nil
	case 1:
		return tiers, nil
	}
	return nil, fmt.Errorf("--%s and --%s each number their parts; use --parts with one of them", tiers[0], tiers[1])
}

// Main runs ./scripts/test with the arguments of the process. It exits if a test fails.
func Main() {
	var o options
	flags := flag.NewFlagSet("./scripts/test", flag.ExitOnError)
	flags.BoolVar(&o.full, "full", false, "also run the second tier: all other repeatable tests")
	flags.BoolVar(&o.long, "long", false, "run all three tiers; the third searches for bugs with new seeds")
	flags.BoolVar(&o.fuzz, "fuzz", false, "give each fuzz target a minute of new inputs")
	flags.BoolVar(&o.frameworks, "frameworks", false, "run the tests with PyTorch and other frameworks")
	flags.StringVar(&o.run, "run", "", "with --frameworks: run only the tests that match this `pattern`")
	flags.BoolVar(&o.only, "only", false, "with --full or --long: leave out the tiers above it")
	flags.IntVar(&o.slowest, "slowest", 0, "list the `N` slowest tests of each tier")
	flags.Func("parts", "run only these `parts` of --long, --frameworks or --fuzz, such as 3,7-12", o.parts.set)
	_ = flags.Parse(os.Args[1:]) // exits on an error
	if flags.NArg() > 0 {
		out.Printf("scripts/test: unexpected argument %q; to test one package, run go test ./PACKAGE", flags.Arg(0))
		os.Exit(2)
	}
	tiers, err := o.tiers()
	if err != nil {
		out.Printf("scripts/test: %v", err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err = runTiers(ctx, tiers, o)
	stop()
	if errors.Is(err, errFailed) {
		os.Exit(1)
	} else if err != nil {
		out.Fatalf("scripts/test: %v", err)
	}
}

// errFailed means that tests have failed, and that the report has named them.
var errFailed = errors.New("tests failed")

// runTiers runs the tiers in order, also after a failed test.
func runTiers(ctx context.Context, tiers []tier, o options) (err error) {
	p, err := readPlan(planFile)
	if err != nil {
		return err
	}
	explained, err := readSkips("scripts/skips")
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "rc-test-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	w := workspace{dir: dir, race: hasRace(ctx)}
	if err := w.prepare(); err != nil {
		return err
	}
	tests, err := listTests(ctx)
	if err != nil {
		return err
	}
	if err := p.check(tests); err != nil {
		return err
	}
	ok := true
	for _, t := range tiers {
		begun := time.Now()
		runs := p.runs(t, tests, w.race)
		if t == frameworks {
			if runs, err = frameworkRuns(runs, o.run); err != nil {
				return err
			}
		}
		if t.hasParts() {
			if runs, err = o.parts.choose(runs); err != nil {
				return err
			}
		}
		results, err := runTier(ctx, w, t, runs)
		if err != nil {
			return err
		}
		if err := checkSubtests(o.run, results); err != nil {
			return err
		}
		if t == full && !w.race {
			results = append(results, result{pkg: "race", test: "detector", outcome: skipped, output: "it needs a C compiler; install gcc"})
		}
		strict := skipsAreFailures() && t != frameworks // there, each scenario that is known to differ is a skip
		r := report{tier: t, results: results, took: time.Since(begun), slowest: o.slowest, strict: strict, explained: explained}
		text, tierOK := r.text()
		out.Print(text)
		ok = ok && tierOK
	}
	if !ok {
		return errFailed
	}
	return nil
}

// runTier builds what a tier needs, and then runs its tests.
func runTier(ctx context.Context, w workspace, t tier, runs []run) ([]result, error) {
	begun := time.Now()
	programs := t
	if t == frameworks {
		if err := installFrameworks(ctx); err != nil {
			return nil, err
		}
		programs = quick // it needs no release, and no older commit
	}
	out.Printf("== %s: build the programs and the tests", t)
	if err := w.build(ctx, programs, runs); err != nil {
		return nil, err
	}
	seed := seedOf(t)
	out.Printf("== %s: built in %s; run the tests with RC_SEED=%s", t, time.Since(begun).Round(time.Second), seed)
	e := executor{workspace: w, seed: seed, logs: filepath.Join(w.dir, t.String()), serial: t.hasParts(), limits: limitsOf(t)}
	results, err := e.runAll(ctx, runs)
	if ctx.Err() != nil {
		return nil, fmt.Errorf("interrupted in the tier %s", t)
	}
	return results, err
}

// seedOf returns the seed of a tier. Only a search has new seeds, or that of the user.
func seedOf(t tier) string {
	if !t.searches() {
		return "1"
	}
	if seed := os.Getenv("RC_SEED"); seed != "" {
		return seed
	}
	return strconv.FormatUint(2+rand.Uint64N(1e9), 10)
}

// skipsAreFailures reports whether the caller has provided everything that the tests need, as .ci/run does.
// The variable CI does not imply that: hosted runners set it without offering root or user namespaces.
func skipsAreFailures() bool {
	set, _ := strconv.ParseBool(os.Getenv("RC_TEST_STRICT")) // false if it is unset
	return set
}
