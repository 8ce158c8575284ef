package main

import (
	"fmt"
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

func TestARunBeginsWithTheChosenFaultsOfTheLeader(t *testing.T) {
	for _, c := range []struct {
		nemesis     string
		controllers int
		want        []string
	}{
		{"", 3, []string{"kill-leader", "stop-leader", "cut-leader"}},
		{"slow,cut-leader", 5, []string{"cut-leader"}},
		{"slow", 3, nil},
		{"", 2, nil},
	} {
		kinds, err := faults.Find(c.nemesis)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, f := range (options{Controllers: c.controllers, Faults: kinds}).leaderFaults() {
			got = append(got, f.Name)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%q with %d controllers begins with %q, want %q", c.nemesis, c.controllers, got, c.want)
		}
	}
}

func TestSummaryAndReportHaveTheWaitsForEachLostLeader(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	probe := func(call, wait time.Duration) history.Probe { return history.Probe{Call: call, Return: call + wait} }
	h := &history.History{
		Length: time.Minute,
		Faults: []history.Fault{
			{Name: "kill-leader", Target: "c2", Start: 5 * s, End: 8 * s, Leader: true},
			{Name: "kill-follower", Target: "c1", Start: 10 * s, End: 18 * s},
			{Name: "stop-leader", Target: "c3", Start: 20 * s, End: 21 * s, Leader: true},
			{Name: "cut-leader", Target: "c2", Start: 30 * s, End: 60 * s, Leader: true},
		},
		WriteProbes: history.Probes{
			probe(0, 10*ms), probe(s, 2*s), probe(4*s, 30*ms),
			probe(4900*ms, 400*ms), // began before the fault
			probe(6*s, 20*ms), probe(10*s, 7*s),
			probe(20100*ms, 1500*ms), // ended after the fault
			{Call: 31 * s, Return: 60 * s, Failed: true},
		},
		ReadProbes: history.Probes{probe(s, 10*ms), probe(5*s, 10*ms), probe(5100*ms, 200*ms), probe(20*s, 600*ms)},
	}
	want := "at fault write read " +
		"5.0 s kill-leader 0.40 s 0.20 s " +
		"20.0 s stop-leader 1.50 s 0.60 s " +
		"30.0 s cut-leader over 29.00 s - " +
		"none (median) 0.03 s 0.01 s"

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
	if h.WriteProbes.SucceededSince(21*s) || !h.WriteProbes.SucceededSince(20*s) {
		t.Error("only a request that began after a fault and succeeded shows another leader")
	}
	h.WriteProbes, h.ReadProbes = nil, nil
	if rows := waitRows(h); rows != nil {
		t.Errorf("a history without probes has the waits %v, want none", rows)
	}
}
