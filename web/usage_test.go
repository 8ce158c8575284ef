package web

import (
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

func TestUsageShowsAPartOnlyOfAKnownCapacity(t *testing.T) {
	day := time.Date(2026, 3, 2, 0, 0, 0, 0, time.UTC)
	for want, usage := range map[string]wire.Usage{
		"68 % of the capacity": {Total: wire.UsageRow{DeviceSeconds: 304 * 3600, CapacitySeconds: 32 * 14 * 3600}},
		"since=2026-03-02":     {Total: wire.UsageRow{DeviceSeconds: 304 * 3600}, CapacityFrom: &day},
	} {
		usage.From, usage.To, usage.By = day.AddDate(0, 0, -1), day, "user"
		bodies := lab(1, 1, 1)
		bodies["/v1/usage"] = usage
		_, page := open(t, &fakeAPI{bodies: bodies}, false).get("/usage")
		if !strings.Contains(page, want) || strings.Contains(page, "% of the capacity") != (usage.CapacityFrom == nil) {
			t.Errorf("want %q in\n%s", want, page)
		}
	}
}
