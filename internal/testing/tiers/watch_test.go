package tiers

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestOnlyATestThatRunsIsNamedAsSlow(t *testing.T) {
	var output bytes.Buffer
	w := newWatch(&output, 2*time.Minute)
	for minute, step := range []struct{ printed, want string }{
		{"\x16=== RUN   TestWaits\n\x16=== PAUSE TestWaits\n\x16=== RUN   TestA\n\x16=== RUN   TestA/hangs\n", ""},
		{"--- PASS: TestA/hangs is only its output\n", "TestA/hangs 2m0s"},
		{"", ""},
		{"\x16--- FAIL: Tes", "TestA/hangs 4m0s"},
		{"tA/hangs (240.00s)\n\x16--- FAIL: TestA (240.00s)\n\x16=== CONT  TestWaits\n", ""},
		{"", "TestWaits 2m0s"},
		{"\x16--- PASS: TestWaits (120.00s)\n", ""},
		{"", ""},
	} {
		output.WriteString(step.printed)
		got := ""
		for _, slow := range w.advance(time.Minute) {
			got += fmt.Sprint(slow.name, " ", slow.took)
		}
		if got != step.want {
			t.Errorf("after %d minutes: named %q, want %q", minute+1, got, step.want)
		}
	}
}

func TestAHangingTestIsNamedAndEndsWithItsStack(t *testing.T) {
	var printed strings.Builder
	out.SetOutput(&printed)
	defer out.SetOutput(io.Discard)
	// The first run ends when the second one hangs. Only then does the time of the second one begin.
	results := executeWithin(t, limits{test: time.Millisecond, run: time.Minute, niceRun: time.Millisecond},
		run{tests: []string{"TestWaitsForTheHang"}}, run{tests: []string{"TestHangs"}, nice: true})
	if results[0].outcome != passed || results[1].outcome != failed || !strings.Contains(results[1].output, "goroutine ") {
		t.Errorf("want a success, and a failure with stacks: %+v", results)
	}
	if !strings.Contains(printed.String(), "sample TestHangs is still running") {
		t.Errorf("the test is not named:\n%s", printed.String())
	}
}

func TestTestsThatOnlyComputeAreSpreadOverTheCPUs(t *testing.T) {
	runs := []run{{tests: []string{"a", "b"}}, {tests: []string{"c", "d", "e"}, nice: true}}
	for cpus, want := range map[int][]string{1: {"ab", "cde"}, 2: {"ab", "ce", "d"}, 8: {"ab", "c", "d", "e"}} {
		var got []string
		for _, r := range spread(runs, cpus) {
			got = append(got, strings.Join(r.tests, ""))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%d CPUs: the processes run %q, want %q", cpus, got, want)
		}
	}
}
