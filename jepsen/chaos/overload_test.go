package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/jepsen/faults"
	"rcd/jepsen/history"
)

func TestARoundHasEachFaultOnceAndEndsWithTheOverloads(t *testing.T) {
	var names []string
	for _, f := range (options{Controllers: 3, Faults: faults.All}).round(rand.New(rand.NewPCG(1, 1))) {
		names = append(names, f.Name)
	}
	if !slices.Equal(slices.Sorted(slices.Values(names)), slices.Sorted(slices.Values(faults.Names()))) {
		t.Errorf("the round is %q, want each of %q once", names, faults.Names())
	}
	if got, want := names[len(names)-3:], []string{"flood-leader", "starve-leader", "kill-in-replay"}; !slices.Equal(got, want) {
		t.Errorf("the round ends with %q, want %q", got, want)
	}
}

func TestARunIsVoidUnlessEachChosenOverloadTookEffect(t *testing.T) {
	h := &history.History{Faults: []history.Fault{
		{Name: "flood-leader", Evidence: "too few reads", Missed: true},
		{Name: "flood-leader", Evidence: "many reads"},
		{Name: "starve-leader"}, // it never ended
		{Name: "kill-in-replay", Evidence: "the replay had finished", Missed: true},
	}}
	for nemesis, want := range map[string][]string{
		"":                    {"starve-leader", "kill-in-replay"},
		"kill-in-replay,slow": {"kill-in-replay"},
		"flood-leader":        nil,
	} {
		kinds, err := faults.Find(nemesis)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, lack := range (options{Controllers: 3, Faults: kinds}).lacks(h) {
			if name, ok := strings.CutSuffix(lack, " never took effect"); ok {
				got = append(got, name)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("--nemesis %q lacks %q, want %q", nemesis, got, want)
		}
	}
}

func TestSummaryAndReportHaveTheEvidenceOfEachOverload(t *testing.T) {
	const s = time.Second
	h := &history.History{
		Length: time.Minute,
		Faults: []history.Fault{
			{Name: "flood-leader", Target: "c2", Start: 5 * s, End: 8 * s, Evidence: "7 overloaded"},
			{Name: "slow", Start: 10 * s, End: 18 * s},
			{Name: "starve-leader", Target: "c3", Start: 20 * s, End: 21 * s, Evidence: "suspended 0 times", Missed: true},
		},
		WriteProbes: history.Probes{{Call: 6 * s, Return: 8 * s}},
	}
	want := "5.0 s flood-leader 2.00 s - 7 overloaded 20.0 s starve-leader - - MISSED (suspended 0 times)"

	var printed string
	summary(h, nil, func(format string, args ...any) { printed += fmt.Sprintf(format+"\n", args...) })
	path := filepath.Join(t.TempDir(), "chaos.html")
	if err := writeReport(path, h, nil); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	_, body, _ := strings.Cut(string(page), "<main>")
	for name, text := range map[string]string{"summary": printed, "report": body} {
		if got := regexp.MustCompile(`(<[^>]*>|\s)+`).ReplaceAllString(text, " "); !strings.Contains(got, want) {
			t.Errorf("the %s lacks %q:\n%s", name, want, got)
		}
	}
}
