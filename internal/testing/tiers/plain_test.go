package tiers

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"rcd/internal/testing/exe"
	"rcd/internal/testing/testbuild"
)

func TestEachPackageWithHeavyTestsSkipsThem(t *testing.T) {
	t.Chdir("../../..")
	p, err := readPlan(planFile)
	if err != nil {
		t.Fatal(err)
	}
	packages := map[string]bool{}
	for _, r := range p.rules {
		packages[r.pkg] = true
	}
	for pkg := range packages {
		tests, err := testsInDir(pkg)
		if err != nil {
			t.Fatal(err)
		}
		if slices.ContainsFunc(tests, func(t test) bool { return p.home(pkg, t).tier != quick }) && !callsRun(t, pkg) {
			t.Errorf("plain go test runs the heavy tests of %s; add:\nfunc TestMain(m *testing.M) { os.Exit(tiers.Run(m)) }", pkg)
		}
	}
}

// callsRun reports whether the file with the TestMain of a package calls Run.
func callsRun(t *testing.T, pkg string) bool {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(pkg, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	call := regexp.MustCompile(`(?m)^[^/\n]*\btiers\.Run\(`)
	return slices.ContainsFunc(paths, func(path string) bool {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(string(text), "\nfunc TestMain(") && call.Match(text)
	})
}

// TestGoTestRunsHeavyTestsOnlyOnRequest uses the project in testdata/plain.
func TestGoTestRunsHeavyTestsOnlyOnRequest(t *testing.T) {
	bin := t.TempDir()
	program := filepath.Join(bin, "box.test")
	_, err := goCommand(t.Context(), false, "test", "-c", "-vet=off", "-o", program, "./testdata/plain/box")
	if err := errors.Join(err, exe.Write(filepath.Join(bin, "docker"), "#!/bin/sh\n")); err != nil {
		t.Fatal(err)
	}
	output := func(t *testing.T, args string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, strings.Fields(args)...)
		cmd.Dir = "testdata/plain/box"
		cmd.Env = append(cmd.Environ(), "PATH="+bin)
		text, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%q: %v\n%s", args, err, text)
		}
		return string(text)
	}
	ran := regexp.MustCompile(`<\w+>`)
	for args, want := range map[string]string{
		"":                                 "<quick><3>",
		"-box.seeds=7":                     "<quick><7>",
		"-test.run=.":                      "<quick><engine><100><heavy><fuzz>",
		"-test.run=Heavy$":                 "<heavy><fuzz>",
		"-test.skip=Seeds":                 "<quick>",
		"-test.skip=Heavy/part":            "<quick><3>",
		"-test.bench=. -test.benchtime=1x": "<quick><3><bench>",
		"-test.fuzz=Heavy -test.fuzztime=1x -test.fuzzcachedir=" + bin: "<quick><3><fuzz>",
	} {
		if got := strings.Join(ran.FindAllString(output(t, args), -1), ""); got != want {
			t.Errorf("%q ran %s, want %s", args, got, want)
		}
	}
	if got, want := output(t, "-test.list=^TestHeavy$"), "TestHeavy\n"; got != want {
		t.Errorf("-list printed %q, want %q", got, want)
	}

	converter := filepath.Join(bin, "test2json")
	if err := testbuild.Program(converter, "cmd/test2json"); err != nil {
		t.Fatal(err)
	}
	convert := exec.CommandContext(t.Context(), converter, "-t")
	convert.Stdin = strings.NewReader(output(t, "-test.v=test2json"))
	events, err := convert.Output()
	if err != nil {
		t.Fatal(err)
	}
	results, err := readResults(run{tests: []string{"TestHeavy"}}, events, nil)
	const command = "SIZE=9 go test ./box -run '^TestHeavy$' -box.seeds=5"
	if err != nil || !slices.ContainsFunc(results, func(r result) bool { return r.outcome == skipped && strings.Contains(r.output, command) }) {
		t.Errorf("got %+v and error %v, want a skip with %q", results, err, command)
	}
}
