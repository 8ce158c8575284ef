package tiers

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"rcd/internal/testing/await"
)

// samples are the tests that this program has when a test of the executor starts it.
var samples = []testing.InternalTest{
	{Name: "TestPasses", F: func(t *testing.T) { t.Run("sub", func(*testing.T) {}) }},
	{Name: "TestPassesToo", F: func(*testing.T) {}},
	{Name: "TestFails", F: func(t *testing.T) { t.Error("got 1, want 2") }},
	{Name: "TestSkips", F: func(t *testing.T) { t.Log("a first message"); t.Skip("no Docker engine\nruns here") }},
	{Name: "TestExits", F: func(*testing.T) { fmt.Println("last words"); os.Exit(0) }},
	{Name: "TestPanics", F: func(*testing.T) { go panic("in a goroutine"); select {} }},
	{Name: "TestSeed", F: func(t *testing.T) { t.Skip(os.Getenv("RC_SEED"), os.Getenv("RAPID_SEED"), os.Args[len(os.Args)-1]) }},
	{Name: "TestHangs", F: func(t *testing.T) { t.Log(os.Mkdir("hangs", 0o700)); time.Sleep(time.Hour) }},
	{Name: "TestWaitsForTheHang", F: func(t *testing.T) { await.True(t, "the hang", func() bool { return exists("hangs") }) }},
	{Name: "TestCompiles", F: needs("go")},
	{Name: "TestUsesDocker", F: needs("docker")},
}

func needs(program string) func(*testing.T) {
	return func(t *testing.T) {
		if text, err := exec.Command(program, "--version").CombinedOutput(); err != nil {
			t.Errorf("%s", text)
		}
	}
}

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "sample.test" {
		testing.Main(regexp.MatchString, samples, nil, nil)
	}
	out.SetOutput(io.Discard) // lines with FAIL would confuse a reader
	os.Exit(m.Run())
}

// execute runs some of the samples, and returns their results.
func execute(t *testing.T, runs ...run) []result {
	t.Helper()
	return executeWithin(t, limitsOf(quick), runs...)
}

func executeWithin(t *testing.T, l limits, runs ...run) []result {
	t.Helper()
	e := executor{limits: l, workspace: workspace{dir: t.TempDir()}, seed: "42", logs: filepath.Join(t.TempDir(), "logs")}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(e.prepare())
	self, err := os.Executable()
	must(err)
	for i := range runs {
		runs[i].pkg = "sample"
	}
	must(os.MkdirAll(filepath.Dir(e.program(runs[0])), 0o700))
	must(os.Symlink(self, e.program(runs[0])))
	t.Chdir(filepath.Dir(filepath.Dir(e.program(runs[0]))))
	results, err := e.runAll(t.Context(), runs)
	must(err)
	return results
}

func TestATierEndsWithItsSkipsAndCounts(t *testing.T) {
	results := execute(t, run{tests: []string{"TestPasses"}}, run{tests: []string{"TestSkips"}, nice: true})
	for _, c := range []struct {
		name   string
		report report
		ok     bool
		end    string
	}{
		{"for a person", report{}, true, "skip sample TestSkips\n     no Docker engine runs here\nquick: 2 passed, 0 failed, 1 skipped\n"},
		{"in CI", report{strict: true}, false, "scripts/skips\nquick: 2 passed, 1 failed, 0 skipped\n"},
		{"in CI, explained", report{strict: true, explained: skips{{"sample", "TestSkips"}: true}}, true, "runs here\nquick: 2 passed, 0 failed, 1 skipped\n"},
		{"in CI, explained for another package", report{strict: true, explained: skips{{"other", "TestSkips"}: true}}, false, "1 failed, 0 skipped\n"},
	} {
		c.report.results = results
		if text, ok := c.report.text(); ok != c.ok || !strings.HasSuffix(text, c.end) {
			t.Errorf("%s: passed: %v, report:\n%s", c.name, ok, text)
		}
	}
	if _, ok := (report{}).text(); ok {
		t.Error("a tier without tests has passed")
	}
}

func TestNoFailureIsHiddenOrRepeated(t *testing.T) {
	for test, want := range map[string]string{
		"TestFails":      "got 1, want 2",
		"TestExits":      "last words",
		"TestPanics":     "panic: in a goroutine",
		"TestMissing":    "did not finish, among them TestMissing",
		"TestCompiles":   "no compiler runs beside other tests",
		"TestUsesDocker": "marked with docker",
	} {
		t.Run(test, func(t *testing.T) {
			r := run{tests: []string{"TestPassesToo", test}}
			results := execute(t, r)
			if text := describeRun(r, results, 0); strings.Count(text, want) != 1 {
				t.Errorf("the output does not contain %q once:\n%s", want, text)
			}
			if text, ok := (report{results: results}).text(); ok || !strings.HasSuffix(text, "quick: 1 passed, 1 failed, 0 skipped\n") {
				t.Errorf("passed: %v, report:\n%s", ok, text)
			}
		})
	}
}

func TestRunsGetTheSeedOfTheTierOrTheirOwn(t *testing.T) {
	results := execute(t,
		run{tests: []string{"TestSeed"}, mode: mode{flags: []string{"-test.parallel=$RC_SEED"}}},
		run{tests: []string{"TestSeed"}, mode: mode{flags: []string{"-test.parallel=1"}, env: []string{"RC_SEED=7"}}})
	for i, want := range []string{"42 42 -test.parallel=42", "7 7 -test.parallel=1"} {
		if got := reason(results[i].output); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	t.Setenv("RC_SEED", "99")
	if seedOf(quick) != "1" || seedOf(full) != "1" || seedOf(long) != "99" {
		t.Errorf("the seeds of the tiers are %s, %s and %s", seedOf(quick), seedOf(full), seedOf(long))
	}
}
