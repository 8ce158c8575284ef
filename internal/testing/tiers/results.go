package tiers

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// An outcome is the action of test2json that ends a test.
type outcome string

const (
	passed  outcome = "pass"
	failed  outcome = "fail"
	skipped outcome = "skip"
)

// A result is the end of a test or subtest.
type result struct {
	pkg, test string
	outcome   outcome
	took      time.Duration
	output    string // without the lines that only mark the start or the end
}

// wholeRun is the test of a result that belongs to no single test.
const wholeRun = "(program)"

var marker = regexp.MustCompile(`^\s*(=== (RUN|PAUSE|CONT|NAME) |--- (PASS|FAIL|SKIP): )|^(PASS|FAIL)\n$`)

// readResults converts the output of test2json. exit is the error of the process. If the process
// fails without a failed test, or does not finish all its tests, the last result is a failure that
// names the cause.
func readResults(r run, events []byte, exit error) ([]result, error) {
	var results []result
	output := map[string][]byte{} // of tests that have not ended; "" is the program
	started := []string{""}
	for decoder := json.NewDecoder(bytes.NewReader(events)); decoder.More(); {
		var e struct {
			Action       outcome
			Test, Output string
			Elapsed      float64 // seconds
		}
		if err := decoder.Decode(&e); err != nil {
			return nil, fmt.Errorf("read the results of %s: %w", r.pkg, err)
		}
		switch {
		case e.Action == "run":
			started = append(started, e.Test)
		case e.Action == "output" && !marker.MatchString(e.Output):
			output[e.Test] = append(output[e.Test], e.Output...)
		case e.Test != "" && slices.Contains([]outcome{passed, failed, skipped}, e.Action):
			results = append(results, result{r.pkg, e.Test, e.Action, time.Duration(e.Elapsed * float64(time.Second)), string(output[e.Test])})
			delete(output, e.Test)
		}
	}
	unfinished := slices.DeleteFunc(slices.Clone(r.tests), func(name string) bool {
		return slices.ContainsFunc(results, func(r result) bool { return r.test == name })
	})
	if len(unfinished) == 0 && (exit == nil || count(results, failed) > 0) {
		return results, nil
	}
	var text strings.Builder
	for _, name := range started {
		text.Write(output[name])
	}
	if exit != nil {
		text.WriteString(exit.Error() + "\n")
	}
	if len(unfinished) > 0 {
		fmt.Fprintf(&text, "%d tests did not finish, among them %s\n", len(unfinished), unfinished[0])
	}
	return append(results, result{pkg: r.pkg, test: wholeRun, outcome: failed, output: text.String()}), nil
}

func count(results []result, o outcome) (n int) {
	for _, r := range results {
		if r.outcome == o {
			n++
		}
	}
	return n
}
