package admin

import (
	"strings"
	"testing"

	"rcd/cmd/rc/internal/table"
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
