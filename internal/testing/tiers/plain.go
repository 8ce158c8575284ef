package tiers

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Run replaces m.Run in the TestMain of a package with heavy tests, which are those that the quick
// tier does not run. It returns the exit code.
//
// Without the flag -run, it skips the heavy tests and hides the container engine from the others.
// With -run it changes nothing; ./scripts/test and tests that start their own program pass that flag.
func Run(m *testing.M) int {
	if !flag.Parsed() {
		flag.Parse()
	}
	if testFlag("run") != "" || testFlag("list") != "" || testFlag("fuzzworker") == "true" {
		return m.Run()
	}
	dir, err := os.MkdirTemp("", "rc-test-")
	if err == nil {
		defer func() { _ = os.RemoveAll(dir) }()
		err = errors.Join(skipHeavyTests(), hideEngines(workspace{dir: dir}))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "select the quick tests:", err)
		return 2
	}
	return m.Run()
}

// testFlag returns the value of a flag of go test.
func testFlag(name string) string { return flag.Lookup("test." + name).Value.String() }

// hideEngines keeps the agents of tests from using the container engine of the machine.
func hideEngines(w workspace) error {
	path := executor{workspace: w}.path(run{mode: mode{alone: true}}) // tests need the compiler
	return errors.Join(w.writeRefusals(), os.Setenv("PATH", path))
}

// skipHeavyTests adds the heavy tests of the package in the working directory to the flag -skip.
func skipHeavyTests() error {
	root, pkg, err := locate()
	if err != nil {
		return err
	}
	p, err := readPlan(filepath.Join(root, planFile))
	if err != nil {
		return err
	}
	tests, err := testsInDir(".")
	if err != nil {
		return err
	}
	var heavy []string
	for _, t := range tests {
		switch r := p.quickRule(pkg, t); {
		case r == nil && !isFuzzed(t):
			heavy = append(heavy, t.name)
			printSkip(t, p.home(pkg, t))
		case r != nil && r.again: // the flags shorten a test of another tier
			if err := setDefaults(r.flags); err != nil {
				return fmt.Errorf("%s: %w", r.place, err)
			}
		}
	}
	if len(heavy) == 0 {
		return nil
	}
	fmt.Printf("skipping %d of %d tests as heavy; -v prints the command for each\n", len(heavy), len(tests))
	pattern := "^(" + strings.Join(heavy, "|") + ")$"
	if own := testFlag("skip"); own != "" {
		pattern += "|" + own // the first match decides, and the user's may skip only a subtest
	}
	return flag.Set("test.skip", pattern)
}

// locate returns the root of the project, and the package in the working directory.
func locate() (root, pkg string, err error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", "", err
	}
	for root = dir; !exists(filepath.Join(root, planFile)); root = filepath.Dir(root) {
		if root == filepath.Dir(root) {
			return "", "", fmt.Errorf("no %s above %q; run the tests in the directory of their package, or pass -test.run", planFile, dir)
		}
	}
	pkg, err = filepath.Rel(root, dir)
	return root, filepath.ToSlash(pkg), err
}

// isFuzzed reports whether the flag -fuzz requests the test.
func isFuzzed(t test) bool {
	pattern := testFlag("fuzz")
	if pattern == "" || !strings.HasPrefix(t.name, "Fuzz") {
		return false
	}
	matched, _ := regexp.MatchString(pattern, t.name) // package testing reports a bad pattern
	return matched
}

// setDefaults sets the flags that the command line does not set.
func setDefaults(flags []string) error {
	return flag.CommandLine.Parse(slices.Concat(flags, os.Args[1:]))
}

// printSkip reports a heavy test with its command as t.Skip does, because -skip prints nothing.
func printSkip(t test, home *rule) {
	if !testing.Verbose() {
		return
	}
	command := slices.Concat(home.env, []string{"go test ./" + home.pkg, "-run '^" + t.name + "$'"}, home.flags)
	switch home.tier {
	case long:
		command = append(command, "-timeout=1h")
	case frameworks:
		command = []string{"./scripts/test --frameworks", "-run '^" + t.name + "$'"}
	}
	marker := ""
	if testFlag("v") == "test2json" {
		marker = "\x16" // go test -json makes events only of lines that start with it
	}
	fmt.Printf("%s=== RUN   %s\n", marker, t.name)
	fmt.Printf("    in the tier of ./scripts/test --%s; to run only this test: %s\n", home.tier, strings.Join(command, " "))
	fmt.Printf("%s--- SKIP: %s (0.00s)\n", marker, t.name)
	if marker != "" {
		fmt.Printf("%s=== NAME\n", marker) // further output belongs to no test
	}
}
