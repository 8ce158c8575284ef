package admin

import (
	"strings"
	"testing"

	"rcd/cmd/rc/internal/cli/table"
	"rcd/wire"
)

func TestAuditFitsTheTerminal(t *testing.T) {
	changes := []wire.Change{
		{Time: "2026-01-02T03:04:05.000Z", Who: "eve@far", Claimed: true, Action: "config.set", Target: strings.Repeat("max_tokens=1000 ", 9), Decision: "accepted"},
		{Time: "2026-01-02T03:04:05.000Z", Who: "ann", Action: "device.clear", Target: "box:gpu0", Decision: "device_not_cleared"},
	}
	for width, want := range map[int]int{80: 80, 120: 120, 1000: 208} {
		var out strings.Builder
		if err := ChangeListing.Print(&table.Page{Writer: &out, Cols: width}, table.FormatTable, changes, nil); err != nil {
			t.Fatal(err)
		}
		longest := 0
		for line := range strings.Lines(out.String()) {
			longest = max(longest, len([]rune(strings.TrimRight(line, "\n"))))
		}
		if longest > want || longest < want-20 {
			t.Errorf("width %d: the longest line has %d characters, want %d\n%s", width, longest, want, &out)
		}
	}
}

func TestAuditExplainsWhereItsListIsIncomplete(t *testing.T) {
	const from, only = "2026-01-01T03:04:05.000Z", "only changes to tokens"
	for _, c := range []struct {
		page          wire.Audit
		begins, notes bool
	}{
		{wire.Audit{First: 9, From: from, Changes: []wire.Change{{Index: 9}}}, true, false},
		{wire.Audit{First: 9, From: from, Changes: []wire.Change{{Index: 8}}}, true, true},
		{wire.Audit{Changes: []wire.Change{{Index: 8}}}, false, true},
	} {
		got := strings.Join(AuditReach(&c.page), "\n")
		if strings.Contains(got, "begins at") != c.begins || strings.Contains(got, only) != c.notes {
			t.Errorf("%+v: %q; want the start of the log: %t, the note: %t", c.page, got, c.begins, c.notes)
		}
	}
}

func TestASeriesOfTransfersHasOneLine(t *testing.T) {
	series, got := TransferSeries{}, ""
	for _, c := range []wire.Change{
		{Target: "a", Who: "ann", Transfer: true},
		{Target: "b", Who: "bob", Transfer: true},
		{Target: "-", Who: "ann", Transfer: true},
		{Target: "-", Who: "ann", JobKind: "copy", Decision: wire.DecisionAccepted},
		{Target: "c", Who: "ann", Address: "10.0.0.9", Transfer: true},
		{Target: "d", Who: "ann", JobKind: "copy", Decision: "not_job_owner"},
		{Target: "e", Who: "ann", Transfer: true},
		{Target: "f", Who: "ann", JobKind: "job", Decision: wire.DecisionAccepted},
		{Target: "g", Who: "ann", Transfer: true, Time: "2026-03-02T10:00:00.123Z"},
		{Target: "-", Who: "ann", Transfer: true, Time: "2026-03-02T10:04:00.123Z"},
		{Target: "-", Who: "ann", Transfer: true, Time: "2026-03-02T10:08:00.123Z"},
		{Target: "h", Who: "ann", Transfer: true, Time: "2026-03-02T10:14:00.123Z"},
	} {
		for _, kept := range series.Shorten([]wire.Change{c}) {
			got += kept.Target
		}
	}
	if want := "abcdefgh"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestChangesThatOlderVersionsRecordedAreReadable(t *testing.T) {
	for want, c := range map[string]wire.Change{
		"undrain host box":           {Action: "host.drain", Target: "box off"},
		"undrain rack r3":            {Action: "host.drain", Target: "off rack=r3"},
		"drain box reason=off":       {Action: "host.drain", Target: "box reason=off"},
		`submit a job for "vram"`:    {Action: "job.enqueue", Target: "vram"},
		"submit j-1 to j-3":          {Action: "job.enqueue", Target: "j-1 to j-3"},
		"request hold j-1":           {Action: "job.enqueue", Target: "j-1", JobKind: "hold"},
		"what the controller worded": {Action: "host.drain", Target: "box off", Text: "what the controller worded"},
	} {
		if got := changeText(c); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestARepeatIsMarkedInTheRaftLog(t *testing.T) {
	var out strings.Builder
	entries := []wire.RaftEntry{{Kind: "job.start", Summary: "job=j-1", Committed: true, Repeat: true}}
	if err := EntryListing.Print(&out, table.FormatTable, entries, nil); err != nil || !strings.Contains(out.String(), "repeat job=j-1") {
		t.Errorf("%s, %v", &out, err)
	}
}
