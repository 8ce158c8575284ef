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
