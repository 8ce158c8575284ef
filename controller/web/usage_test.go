package web

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

func TestUsageShowsAPartOnlyOfAKnownCapacity(t *testing.T) {
	day := time.Date(2026, 3, 2, 0, 0, 0, 0, time.UTC)
	for want, usage := range map[string]wire.Usage{
		"68 % of capacity": {Total: wire.UsageRow{DeviceSeconds: 304 * 3600, CapacitySeconds: 32 * 14 * 3600}},
		"since=2026-03-02": {Total: wire.UsageRow{DeviceSeconds: 304 * 3600}, CapacityFrom: &day},
	} {
		usage.From, usage.To, usage.By = day.AddDate(0, 0, -1), day, "user"
		bodies := lab(1, 1, 1)
		bodies["/v1/usage"] = usage
		_, page := open(t, &fakeAPI{bodies: bodies}, false).get("/usage")
		if !strings.Contains(page, want) || strings.Contains(page, "% of capacity") != (usage.CapacityFrom == nil) {
			t.Errorf("want %q in\n%s", want, page)
		}
	}
}

func TestUsageHasAScaleAndIdleHours(t *testing.T) {
	bodies := lab(1, 1, 1)
	ann := wire.UsageRow{Name: "ann", DeviceSeconds: 400 * 3600, CapacitySeconds: 500 * 3600, MeasuredSeconds: 200 * 3600, IdleSeconds: 50 * 3600, DailySeconds: []int64{70 * 3600, 330 * 3600}}
	bodies["/v1/usage"] = wire.Usage{By: "host", From: now, Total: ann, Rows: []wire.UsageRow{ann, {Name: "bo"}}}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	b.reads(map[string][]string{
		"/usage":     {"idle for 50.0 of 200.0 measured hours", "0 h 100 h 200 h 300 h 400 h", "ann 400.0 100 % 50.0 (25 %) 100.0", "bo 0.0 0 % not measured –"},
		"/users/ann": {"Idle hours, 30 days 50.0 (25 %)"},
	})
	if _, page := b.get("/usage"); !strings.Contains(page, `height="132.0"`) {
		t.Errorf("no bar has 330/400 of the height of the scale:\n%s", page)
	}
	for hours, want := range map[float64]string{0: "0.02×5", 0.7: "0.2×4", 5: "1×5", 768: "200×4", 12_001: "5000×3"} {
		if tick, ticks := scaleOf(hours); fmt.Sprintf("%.10g×%d", tick, ticks) != want {
			t.Errorf("the scale for %g h is %g×%d, want %s", hours, tick, ticks, want)
		}
	}
}
