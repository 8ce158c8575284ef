package tiers

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"
)

// A tier is a set of tests. A higher number is a lower, slower tier.
type tier int

const (
	quick tier = iota
	full
	long
	frameworks // tests with real Python frameworks; no other tier includes them
	fuzzing    // new inputs for each fuzz target; scripts/tiers assigns nothing to it
)

var tierNames = []string{quick: "quick", full: "full", long: "long", frameworks: "frameworks", fuzzing: "fuzz"}

func (t tier) String() string { return tierNames[t] }

// searches reports whether the tier searches for bugs. It then has a new seed.
func (t tier) searches() bool { return t == long || t == fuzzing }

// hasParts reports whether the tier has numbered parts, which run one at a time.
func (t tier) hasParts() bool { return t >= long }

// planFile is the path of the plan, from the root of the project.
const planFile = "scripts/tiers"

// A plan is the content of scripts/tiers, which describes its own format.
type plan struct {
	rules []rule
	raced []string // packages
	nice  []string // packages
}

// A rule is one entry of a plan.
type rule struct {
	place string // file and line
	tier  tier
	pkg   string
	names []string // tests and files; none means the package
	mode
	again, apart bool
}

// A mode contains the words of a rule that affect how its tests run.
type mode struct {
	alone  bool
	docker bool
	flags  []string
	env    []string
}

// separate reports whether the tests of the rule need a process of their own, which has no race detector.
func (r *rule) separate() bool {
	return r.again || r.apart || r.alone || r.docker || len(r.flags)+len(r.env) > 0
}

// A run is one process of a test program.
type run struct {
	pkg   string
	tests []string
	mode
	race, nice bool
	fuzz       bool   // its only test is a fuzz target, which gets new inputs
	wrapper    string // a script that starts the program, from the root of the project
	part       string // in a tier with parts, its number and that of all runs, such as 7/60
}

// An entry is a line of a list, with its indented continuations.
type entry struct {
	place string
	words []string
}

// readEntries returns the entries of a file, without comments.
func readEntries(path string) ([]entry, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var entries []entry
	for i, line := range strings.Split(strings.TrimPrefix(string(text), "\uFEFF"), "\n") {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		switch {
		case len(words) == 0:
		case len(entries) > 0 && !strings.HasPrefix(line, words[0]):
			last := &entries[len(entries)-1]
			last.words = append(last.words, words...)
		default:
			entries = append(entries, entry{fmt.Sprintf("%s:%d", path, i+1), words})
		}
	}
	return entries, nil
}

func readPlan(path string) (*plan, error) {
	entries, err := readEntries(path)
	if err != nil {
		return nil, err
	}
	p := new(plan)
	for _, e := range entries {
		first := e.words[0]
		switch t := slices.Index(tierNames[:fuzzing], first); {
		case len(e.words) < 2:
			return nil, fmt.Errorf("%s: a package is missing after %q", e.place, first)
		case first == "race":
			p.raced = append(p.raced, e.words[1:]...)
		case first == "nice":
			p.nice = append(p.nice, e.words[1:]...)
		case t >= 0:
			p.rules = append(p.rules, parseRule(e, tier(t)))
		default:
			return nil, fmt.Errorf("%s: %q is not quick, full, long, frameworks, race or nice; indent a line that continues another", e.place, first)
		}
	}
	return p, nil
}

func parseRule(e entry, t tier) rule {
	r := rule{place: e.place, tier: t, pkg: e.words[1]}
	for _, word := range e.words[2:] {
		switch {
		case word == "alone":
			r.alone = true
		case word == "docker":
			r.docker = true
		case word == "apart":
			r.apart = true
		case word == "again":
			r.again = true
		case strings.HasPrefix(word, "-"):
			r.flags = append(r.flags, word)
		case strings.Contains(word, "="):
			r.env = append(r.env, word)
		default:
			r.names = append(r.names, word)
		}
	}
	return r
}

// check reports names that do not exist or are assigned twice, and tests that no tier would run.
func (p *plan) check(tests catalog) error {
	var errs []error
	for _, pkg := range slices.Concat(p.raced, p.nice) {
		if tests[pkg] == nil {
			errs = append(errs, fmt.Errorf("the list of race or nice names %q, which is not a package with tests", pkg))
		}
	}
	assigned := map[[2]string]string{}
	for _, r := range p.rules {
		if tests[r.pkg] == nil {
			errs = append(errs, fmt.Errorf("%s: %q is not a package with tests", r.place, r.pkg))
			continue
		}
		for _, name := range r.names {
			if !slices.ContainsFunc(tests[r.pkg], func(t test) bool { return t.name == name || t.file == name }) {
				errs = append(errs, fmt.Errorf("%s: %s has no test and no file of tests %q", r.place, r.pkg, name))
			}
		}
		names := r.names
		if len(names) == 0 {
			names = []string{r.pkg}
		}
		for _, name := range names {
			if !r.again {
				key := [2]string{r.pkg, name}
				if other, ok := assigned[key]; ok {
					errs = append(errs, fmt.Errorf("%s: %s is already assigned at %s; to run it twice, add the word again", r.place, name, other))
				}
				assigned[key] = r.place
			}
		}
	}
	for _, pkg := range slices.Sorted(maps.Keys(tests)) {
		for _, t := range tests[pkg] {
			if home := p.home(pkg, t); t.cgo && (!slices.Contains(p.raced, pkg) || home.separate() || home.tier >= long) {
				errs = append(errs, fmt.Errorf("%s of %s exists only with cgo, which only the run with the race detector has; see race in scripts/tiers", t.name, pkg))
			}
		}
	}
	return errors.Join(errs...)
}

// home returns the rule that assigns a test to its tier: that with its name, else with its file,
// else that of its package.
func (p *plan) home(pkg string, t test) *rule {
	for _, name := range []string{t.name, t.file, ""} {
		for i := range p.rules {
			r := &p.rules[i]
			wholePackage := name == "" && len(r.names) == 0
			if r.pkg == pkg && !r.again && (slices.Contains(r.names, name) || wholePackage) {
				return r
			}
		}
	}
	return &rule{tier: quick, pkg: pkg}
}

// quickRule returns the first rule by which the quick tier runs a test, or nil for a heavy test.
func (p *plan) quickRule(pkg string, t test) *rule {
	if home := p.home(pkg, t); home.tier == quick {
		return home
	}
	for i := range p.rules {
		if r := &p.rules[i]; r.pkg == pkg && r.tier == quick && len(p.testsOf(r, []test{t})) > 0 {
			return r
		}
	}
	return nil
}

// runs returns the runs of a tier. Packages that the tier names are first, in the order of the file.
// Without the race detector, the tests of the tier run without it.
func (p *plan) runs(t tier, tests catalog, hasRace bool) []run {
	if t == fuzzing {
		return fuzzRuns(tests)
	}
	var runs []run
	for _, pkg := range p.order(t, tests) {
		shared := run{pkg: pkg, race: hasRace && t == full && slices.Contains(p.raced, pkg), nice: slices.Contains(p.nice, pkg)}
		// The race detector of Go 1.26 has one state for all virtual timers of a test, and crashes if two CPUs
		// fire timers at once (go.dev/issue/78156). It also finds races on one CPU.
		oneCPU := shared
		oneCPU.flags = []string{"-test.cpu=1"}
		for _, test := range tests[pkg] {
			home := p.home(pkg, test)
			repeatedForRaces := shared.race && home.tier < t
			inTier := home.tier == t || repeatedForRaces
			switch {
			case !inTier || home.separate():
			case test.cgo && !shared.race:
			case shared.race && test.virtual:
				oneCPU.tests = append(oneCPU.tests, test.name)
			default:
				shared.tests = append(shared.tests, test.name)
			}
		}
		runs = append(runs, shared, oneCPU)
		for i := range p.rules {
			if r := &p.rules[i]; r.pkg == pkg && r.tier == t && r.separate() {
				runs = append(runs, run{pkg: pkg, tests: p.testsOf(r, tests[pkg]), mode: r.mode, nice: shared.nice && !r.alone})
			}
		}
	}
	return slices.DeleteFunc(runs, func(r run) bool { return len(r.tests) == 0 })
}

// testsOf returns the tests of a separate rule.
func (p *plan) testsOf(r *rule, tests []test) (names []string) {
	for _, t := range tests {
		named := len(r.names) == 0 || slices.Contains(r.names, t.name) || slices.Contains(r.names, t.file)
		runsAgain := r.again && named
		if !t.cgo && (runsAgain || p.home(r.pkg, t) == r) {
			names = append(names, t.name)
		}
	}
	return names
}

// fuzzTime is how long each fuzz target gets new inputs.
const fuzzTime = time.Minute

// fuzzRuns returns a run for each fuzz target. The other tiers only run their seeds.
func fuzzRuns(tests catalog) (runs []run) {
	for _, pkg := range slices.Sorted(maps.Keys(tests)) {
		for _, t := range tests[pkg] {
			if strings.HasPrefix(t.name, "Fuzz") && !t.cgo {
				flags := []string{"-test.fuzz=^" + t.name + "$", "-test.fuzztime=" + fuzzTime.String()}
				runs = append(runs, run{pkg: pkg, tests: []string{t.name}, mode: mode{flags: flags}, fuzz: true})
			}
		}
	}
	return runs
}

func (p *plan) order(t tier, tests catalog) []string {
	position := func(pkg string) int {
		if i := slices.IndexFunc(p.rules, func(r rule) bool { return r.tier == t && r.pkg == pkg }); i >= 0 {
			return i
		}
		return len(p.rules)
	}
	return slices.SortedFunc(maps.Keys(tests), func(a, b string) int {
		return cmp.Or(cmp.Compare(position(a), position(b)), cmp.Compare(a, b))
	})
}
