package tiers

import (
	"fmt"
	"strings"
	"testing"
)

func TestFrameworksRunOnlyOnRequest(t *testing.T) {
	some := parts{{1, 2}}
	for _, c := range []struct {
		options
		want string
	}{
		{options{long: true}, "[quick full long]"},
		{options{frameworks: true}, "[frameworks]"},
		{options{frameworks: true, parts: some}, "[frameworks]"},
		{options{frameworks: true, run: "Name"}, "[frameworks]"},
		{options{frameworks: true, full: true}, "[quick full frameworks]"},
		{options{frameworks: true, fuzz: true}, "[frameworks fuzz]"},
		{options{frameworks: true, long: true, parts: some}, "[]"},
		{options{frameworks: true, full: true, run: "Name"}, "[]"},
	} {
		if got, err := c.tiers(); fmt.Sprint(got) != c.want || (err != nil) != (c.want == "[]") {
			t.Errorf("%+v: %v, error %v; want %s", c.options, got, err, c.want)
		}
	}
}

func TestEachMatchingTestRunsAloneWithTheFrameworks(t *testing.T) {
	all := []run{{pkg: "box", tests: []string{"TestOne", "TestTwo"}, mode: mode{flags: []string{"-own"}}}}
	for pattern, want := range map[string]string{
		"":        "-own -test.run=^TestOne$ -own -test.run=^TestTwo$",
		"Two":     "-own -test.run=^TestTwo$",
		"One/a|b": "-own -test.run=^TestOne$/(a|b)",
		"Three":   "",
		"(":       "",
	} {
		runs, err := frameworkRuns(all, pattern)
		var flags []string
		for _, r := range runs {
			flags = append(flags, r.flags...)
			if cmd, err := (executor{}).command(t.Context(), r); err != nil || !strings.HasSuffix(cmd.Path, "/"+frameworksScript) {
				t.Errorf("%q: the command is %v, error %v", pattern, cmd, err)
			}
		}
		if got := strings.Join(flags, " "); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q and %v, want %q", pattern, got, err, want)
		}
	}
}

func TestAMisspelledSubtestIsAnError(t *testing.T) {
	results := []result{{test: "TestOne", outcome: passed}, {test: "TestOne/a", outcome: passed}}
	if checkSubtests("One/b", results[:1]) == nil {
		t.Error("no subtest has run, but there is no error")
	}
	if checkSubtests("One/a", results) != nil || checkSubtests("One", results[:1]) != nil {
		t.Error("a pattern that has matched is an error")
	}
}
