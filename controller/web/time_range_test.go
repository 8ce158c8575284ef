package web

import (
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

func TestTheTimelineFitsTheActivity(t *testing.T) {
	ran := func(ago time.Duration) wire.Period { return wire.Period{Kind: wire.PeriodJob, Start: *at(-ago)} }
	for name, c := range map[string]struct {
		periods      []wire.Period
		past, future time.Duration
	}{
		"a job that has just started": {[]wire.Period{ran(time.Second)}, time.Minute, 20 * time.Second},
		"a new cluster":               {[]wire.Period{ran(20 * time.Minute)}, 21 * time.Minute, 7 * time.Minute},
		"a forecast":                  {[]wire.Period{ran(20 * time.Minute), {Kind: wire.PeriodExpected, Start: *at(45 * time.Minute)}}, 21 * time.Minute, time.Hour},
		"a long history":              {[]wire.Period{ran(20 * time.Hour)}, 12 * time.Hour, 4 * time.Hour},
	} {
		timeline := wire.Timeline{From: *at(-12 * time.Hour), Now: now, To: *at(4 * time.Hour), Devices: []wire.DeviceTimeline{{Periods: c.periods}}}
		fitToActivity(&timeline)
		past, future := now.Sub(timeline.From), timeline.To.Sub(now)
		if past != c.past || future != c.future || len(timeline.Devices[0].Periods) != len(c.periods) {
			t.Errorf("%s: %s before and %s after now, want %s and %s with all periods: %+v", name, past, future, c.past, c.future, timeline)
		}
	}
}

func TestTheOverviewHasTheQueueFirstAndNoEmptyTimeline(t *testing.T) {
	bodies := lab(1, 1, 1)
	b := open(t, &fakeAPI{bodies: bodies}, false)
	_, page := b.get("/")
	if _, below, _ := strings.Cut(page, `id="queue"`); !strings.Contains(below, `class="lanes"`) {
		t.Errorf("the timeline is not below the queue:\n%s", page)
	}
	bodies["/v1/timeline"] = timelineOf(nil, "box0:gpu0")
	b.shows("/", 200, "No jobs have used", `!class="lanes"`)
	b.shows("/?back=24h", 200, `class="lanes"`)
}
