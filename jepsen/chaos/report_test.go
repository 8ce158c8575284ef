package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/jepsen/history"
)

func TestTheReportShowsFaultsAndViolations(t *testing.T) {
	const s = time.Second
	h := &history.History{
		Seed: 7, Length: 9 * s, Nodes: []string{"c1", "c2"}, Devices: []string{"box:gpu0"},
		Faults:  []history.Fault{{Name: "kill-leader", Target: "c1", Start: s, End: 3 * s}, {Name: "slow", Start: 4 * s, End: 5 * s}},
		Submits: []history.Submit{{Mark: "m-0-1", Call: s, Return: 2 * s, IDs: []string{"j-1"}}, {Client: 1, Mark: "m-1-1", Call: s}},
		Reads:   []history.Read{{Node: "c2", Call: 2 * s, Return: 3 * s, Devices: []history.Device{{ID: "box:gpu0", Job: "j-1", Lease: 4}}}},
	}
	violation := history.Violation{Law: 1, Text: "two leases <at once>", Steps: []history.Step{{From: s, To: 2 * s, Text: "j-1 has lease l-4"}, {From: 2 * s, Text: "j-2 has it"}}}
	path := filepath.Join(t.TempDir(), "report.html")
	if err := writeReport(path, h, []history.Violation{violation}); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"--surface:", "kill-leader c1", "j-1, l-4", "m-1-1  (the outcome is unknown)", "Law 1: two leases &lt;at once&gt;", "j-1 has lease l-4", "1.000 s"} {
		if !strings.Contains(string(page), want) {
			t.Errorf("the report does not contain %q", want)
		}
	}
}

func TestAKeptHistoryCanBeCheckedAgain(t *testing.T) {
	dir := t.TempDir()
	p := newProgram(t.Output())
	p.run(func() {
		p.keepLogs(dir, &history.History{Reads: []history.Read{{Node: "c1"}}, Uses: []history.Use{{What: history.Conflict}}})
	})
	h, err := readHistory(filepath.Join(dir, "history.json"))
	if err != nil {
		t.Fatal(err)
	}
	if found := h.Check(); len(found) != 1 || found[0].Law != 1 {
		t.Errorf("violations: %+v", found)
	}
}

func TestTheDrawingOfAnHourIsSmall(t *testing.T) {
	h := &history.History{Length: time.Hour}
	for at := time.Duration(0); at < h.Length; at += 100 * time.Millisecond {
		h.Submits = append(h.Submits, history.Submit{Call: at, Return: at + time.Millisecond})
	}
	if bars := strings.Count(string(drawRun(h)), "<title>"); bars < width/2 || bars > 2*width {
		t.Errorf("%d bars in a lane of width %d", bars, width)
	}
}
