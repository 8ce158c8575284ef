package tiers

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// frameworksScript installs the frameworks. With a command, it runs that in a private network.
const frameworksScript = "scripts/frameworks"

// installFrameworks fills the cache before the first test, whose output would hide the progress.
func installFrameworks(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, frameworksScript)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", frameworksScript, err)
	}
	return nil
}

// frameworkRuns returns a run for each test that matches a pattern such as Test or Test/subtest. So
// only one test at a time uses the frameworks, and each is reported by name when it ends.
func frameworkRuns(runs []run, pattern string) (single []run, err error) {
	top, subtests, _ := strings.Cut(pattern, "/")
	matcher, err := regexp.Compile(top)
	if err != nil {
		return nil, fmt.Errorf("-run: %w", err)
	}
	for _, r := range runs {
		for _, name := range r.tests {
			if !matcher.MatchString(name) {
				continue
			}
			selection := "-test.run=^" + name + "$"
			if subtests != "" {
				selection += "/(" + strings.ReplaceAll(subtests, "/", ")/(") + ")"
			}
			one := r
			one.tests = []string{name}
			one.flags = append(slices.Clone(r.flags), selection)
			one.wrapper = frameworksScript
			single = append(single, one)
		}
	}
	if len(single) == 0 {
		return nil, fmt.Errorf("no test of the tier frameworks matches %q; for a scenario, use -run Scenarios/NAME", pattern)
	}
	return single, nil
}

// checkSubtests returns an error if a pattern requests subtests, and none has run. Their test then
// passes without having tested anything.
func checkSubtests(pattern string, results []result) error {
	_, subtests, _ := strings.Cut(pattern, "/")
	if subtests == "" || slices.ContainsFunc(results, func(r result) bool { return strings.Contains(r.test, "/") || r.outcome != passed }) {
		return nil
	}
	return fmt.Errorf("no subtest matches %q", pattern)
}
