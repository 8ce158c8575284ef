package fsm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/docs"
)

// settingsHead is the beginning of docs/reference/settings.md.
const settingsHead = "# Cluster settings\n\n" +
	"Cluster settings control scheduling, failure detection and size limits. To list the settings and change one:\n\n" +
	"```\n" +
	"rc settings\n" +
	"rc settings aging_ms 10m\n" +
	"```\n\n" +
	"A change requires an admin token and applies to all controllers immediately. Lowering a limit can delete old finished\n" +
	"jobs and their results, but nothing else. In a terminal, rc asks before deleting.\n\n" +
	docs.Generated + "\n" +
	"## Available settings\n\n" +
	"Write durations with a unit, such as `10m`, or in milliseconds. A request that exceeds a limit has no effect, and fails\n" +
	"with the error code shown in parentheses.\n\n" +
	"So that one user cannot block everyone else, users with few jobs can still submit until the cluster is 25% over\n" +
	"`max_queued`, `max_queued_bytes`, `max_requests` or `max_selectors`.\n\n" +
	"The defaults below apply to new clusters. A cluster upgraded from an older version can still have `fair_turns`,\n" +
	"`skip_full_gpus` and `smallest_first` set to 0, and `preempt_after_ms` set to 10 minutes.\n\n" +
	"| setting | default | range | description |\n" +
	"|---|---|---|---|\n"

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
