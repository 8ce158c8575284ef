package tiers

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestEachFuzzTargetRunsForAMinute(t *testing.T) {
	tests := catalog{"a": {{name: "TestOne"}, {name: "FuzzOne"}, {name: "FuzzOneMore"}}, "b": {{name: "FuzzOne"}}}
	runs := new(plan).runs(fuzzing, tests, false)
	var got []string
	for _, r := range runs {
		cmd, err := executor{workspace: workspace{dir: "/w"}}.command(t.Context(), r)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, cmd.Args[0]+" "+strings.Join(slices.DeleteFunc(cmd.Args[1:], func(arg string) bool { return !strings.HasPrefix(arg, "-test.fuzz") }), " "))
	}
	want := []string{
		"/w/fuzzers/a/a.test -test.fuzzcachedir=/w/corpus/a -test.fuzz=^FuzzOne$ -test.fuzztime=1m0s",
		"/w/fuzzers/a/a.test -test.fuzzcachedir=/w/corpus/a -test.fuzz=^FuzzOneMore$ -test.fuzztime=1m0s",
		"/w/fuzzers/b/b.test -test.fuzzcachedir=/w/corpus/b -test.fuzz=^FuzzOne$ -test.fuzztime=1m0s",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFuzzingRunsOnlyOnRequest(t *testing.T) {
	some := parts{{1, 2}}
	for _, c := range []struct {
		options options
		want    string
	}{
		{options{}, "[quick]"},
		{options{only: true}, "[quick]"},
		{options{full: true}, "[quick full]"},
		{options{full: true, only: true}, "[full]"},
		{options{long: true}, "[quick full long]"},
		{options{parts: some}, "[long]"},
		{options{fuzz: true}, "[fuzz]"},
		{options{fuzz: true, parts: some}, "[fuzz]"},
		{options{fuzz: true, long: true}, "[quick full long fuzz]"},
		{options{fuzz: true, long: true, only: true}, "[long fuzz]"},
		{options{fuzz: true, long: true, parts: some}, "[]"},
	} {
		got, err := c.options.tiers()
		if fmt.Sprint(got) != c.want || (err != nil) != (c.want == "[]") {
			t.Errorf("%+v: %v, error %v; want %s", c.options, got, err, c.want)
		}
	}
}

func TestOnlyTheEndOfTheTimeOfAFuzzTargetIsNoFailure(t *testing.T) {
	const output = "fuzz: elapsed: 1m0s, execs: 9 (1/sec)\n    context deadline exceeded\n"
	for r, want := range map[result]bool{
		{took: time.Minute, output: output}: true,
		{took: time.Second, output: output}: false,
		{took: time.Minute, output: output + "    Failing input written to testdata/fuzz/FuzzOne/1\n"}: false,
		{took: time.Minute}: false,
	} {
		if got := onlyOutOfTime(r); got != want {
			t.Errorf("%+v: got %v", r, got)
		}
	}
}

func TestTheFuzzersAreNotBuiltWhereTheLogsOfTheirTierGo(t *testing.T) {
	program := workspace{dir: "work"}.program(run{pkg: "model", fuzz: true})
	if logs := "work/" + tierNames[fuzzing] + "/"; strings.HasPrefix(program, logs) {
		t.Errorf("the program is %s, so that the runner cannot create %s", program, logs)
	}
}
