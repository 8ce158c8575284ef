package typed

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // the test machine may have no zones
)

func TestPeriodsUseLocalTimesAndNeverBeginInTheFuture(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 3, 29, 3, 30, 0, 0, berlin) // the clocks went forward at 02:00
	show := func(at time.Time) string {
		if at.IsZero() {
			return "-"
		}
		return at.UTC().Format("02 15:04:05")
	}
	for _, c := range []struct{ since, until, want string }{
		{"03:00", "", "29 01:00:00 -"},
		{"3:00", "03:10:05", "29 01:00:00 29 01:10:05"},
		{"04:00", "", "28 03:00:00 -"},
		{"23:00", "01:00", "28 22:00:00 29 00:00:00"},
		{"03:00", "04:00", "29 01:00:00 29 02:00:00"},
		{"", "04:00", "- 28 03:00:00"},
		{"2026-03-01", "2026-03-02 12:00", "28 23:00:00 02 11:00:00"},
		{"2026-03-01T12:00:00Z", "1h", "01 12:00:00 29 00:30:00"},
		{"2:00:00", "", "28 23:30:00 -"},
		{"1h", "2h", "is not after --since"},
		{"noon", "", `--since is "noon"`},
		{"", "25:00", "--until"},
	} {
		since, until, err := Period(c.since, c.until, now)
		got := show(since) + " " + show(until)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("--since %q --until %q: %s, want %s", c.since, c.until, got, c.want)
		}
	}
}
