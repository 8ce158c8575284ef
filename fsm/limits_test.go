package fsm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/docs"
)

// settingsHead is the beginning of docs/reference/settings.md.
const settingsHead = "# Settings\n\n```\nrc settings\nrc settings aging_ms 10m\n```\n\n" + docs.Generated + `
The first command lists the settings of the cluster, the second one changes one of them. A change applies to all controllers
immediately, and needs an admin token. It deletes nothing, except old finished jobs and results; on a terminal, ` + "`rc`" + ` asks first.

Durations have the form ` + "`10m`" + `, or are in milliseconds. A request beyond a limit changes nothing, and fails with the code in
parentheses.

| setting | default | range | effect |
|---|---|---|---|
`

// To update the page: scripts/reference.
func TestReferenceOfSettings(t *testing.T) {
	var page strings.Builder
	page.WriteString(settingsHead)
	for _, r := range settingRules {
		if r.effect == "" {
			t.Errorf("%s has no description", r.name)
		}
		fmt.Fprintf(&page, "| `%s` | %s | %s to %s | %s |\n", r.name,
			quantity(r.name, SettingDefault(r.name)), quantity(r.name, r.min), quantity(r.name, r.max), r.effect)
	}
	docs.Check(t, "..", "settings.md", page.String(), *update)
}

// quantity formats a value with the largest unit in which it is a whole number.
func quantity(setting string, n int64) string {
	var units []string
	var sizes []int64
	switch {
	case n == 0:
		return "0"
	case strings.HasSuffix(setting, "_ms"):
		units, sizes = []string{"d", "h", "min", "s"}, []int64{dayMS, hourMS, minuteMS, secondMS}
	case strings.HasSuffix(setting, "_bytes"):
		units, sizes = []string{"GiB", "MiB", "KiB"}, []int64{1 << 30, 1 << 20, 1 << 10}
	}
	for i, size := range sizes {
		if n%size == 0 {
			return fmt.Sprintf("%d %s", n/size, units[i])
		}
	}
	return fmt.Sprint(n)
}

func TestQuantitiesHaveTheLargestUnit(t *testing.T) {
	for want, got := range map[string]string{
		"90 min": quantity("x_ms", (90 * time.Minute).Milliseconds()), "1 h": quantity("x_ms", hourMS),
		"1 GiB": quantity("x_bytes", 1<<30), "1000": quantity("x", 1000),
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
