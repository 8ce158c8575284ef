package tiers

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// describeRun returns one line about a run, after the output of its failed tests.
func describeRun(r run, results []result, took time.Duration) string {
	var b strings.Builder
	state := "ok"
	for _, result := range results {
		if result.outcome == failed {
			state = "FAIL"
			fmt.Fprintf(&b, "--- FAIL: %s %s (%.1fs)\n%s", r.pkg, result.test, result.took.Seconds(), result.output)
		}
	}
	words := slices.Concat([]string{r.pkg}, r.env, r.flags)
	if r.part != "" {
		words = slices.Insert(words, 0, r.part)
	}
	if r.race {
		words = append(words, "-race")
	}
	if r.docker {
		words = append(words, "(docker)")
	}
	if r.alone {
		words = append(words, "(alone)")
	}
	fmt.Fprintf(&b, "%-4s %6.1fs  %s\n", state, took.Seconds(), strings.Join(words, " "))
	return b.String()
}

// skips contains the package and the name of each test that can be skipped in CI.
type skips map[[2]string]bool

func readSkips(path string) (skips, error) {
	entries, err := readEntries(path)
	if err != nil {
		return nil, err
	}
	explained := skips{}
	for _, e := range entries {
		if len(e.words) < 3 {
			return nil, fmt.Errorf("%s: an entry needs a package, a test and a reason", e.place)
		}
		explained[[2]string(e.words)] = true
	}
	return explained, nil
}

// A report is the end of a tier.
type report struct {
	tier      tier
	results   []result
	took      time.Duration
	slowest   int  // how many tests to list
	strict    bool // a skip is a failure unless it is explained
	explained skips
}

// text returns the report, whose last line has the counts, and whether the tier has passed.
func (r report) text() (text string, ok bool) {
	var b strings.Builder
	fmt.Fprintf(&b, "== %s: ended after %s\n", r.tier, r.took.Round(time.Second))
	top := slices.DeleteFunc(slices.Clone(r.results), func(t result) bool { return strings.Contains(t.test, "/") })
	slices.SortStableFunc(top, func(a, b result) int { return cmp.Compare(b.took, a.took) })
	for _, t := range top[:max(0, min(len(top), r.slowest))] {
		fmt.Fprintf(&b, "slow %6.1fs  %s %s\n", t.took.Seconds(), t.pkg, t.test)
	}
	failures, skips := 0, 0
	for _, t := range r.results {
		switch {
		case t.outcome == failed:
			failures++
			fmt.Fprintf(&b, "FAIL %s %s\n", t.pkg, t.test)
		case t.outcome == skipped && r.strict && !r.explained[[2]string{t.pkg, t.test}]:
			failures++
			fmt.Fprintf(&b, "FAIL %s %s\n     skipped in CI: %s\n     provide what it needs in .ci/run, or explain it in scripts/skips\n", t.pkg, t.test, reason(t.output))
		case t.outcome == skipped:
			skips++
			fmt.Fprintf(&b, "skip %s %s\n     %s\n", t.pkg, t.test, reason(t.output))
		}
	}
	passes := count(r.results, passed)
	fmt.Fprintf(&b, "%s: %d passed, %d failed, %d skipped\n", r.tier, passes, failures, skips)
	return b.String(), failures == 0 && passes > 0
}

// logPrefix begins each message of a test.
var logPrefix = regexp.MustCompile(`(?m)^\s+\S+\.go:\d+: ?`)

// reason returns the last message of a test in one line. For a skipped test, it is that of Skip.
func reason(output string) string {
	messages := logPrefix.Split(output, -1)
	return cmp.Or(strings.Join(strings.Fields(messages[len(messages)-1]), " "), "the test gives no reason")
}
