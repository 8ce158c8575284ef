package web

import (
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

func TestAnAlertHasATitleThatItsDetailDoesNotRepeat(t *testing.T) {
	for _, c := range []struct {
		problem wire.Problem
		title   string
		detail  []alertLine
	}{
		{wire.Problem{Code: wire.ProblemQuarantined, Devices: []string{"box:gpu0"}, Headline: "box:gpu0 is out of service", Message: "box:gpu0 is out of service: XID 79"},
			"box:gpu0 is out of service", []alertLine{{Text: "XID 79"}}},
		{wire.Problem{Headline: "controller c2 is unreachable", Message: "controller c2 is unreachable; check it:\n  one\n  two"},
			"Controller c2 is unreachable", []alertLine{{Text: "check it:"}, {"one", true}, {"two", true}}},
		{wire.Problem{Headline: "box is hot", Hosts: "box", Message: "box is hot, so jobs are slow"}, "box is hot", []alertLine{{Text: "jobs are slow"}}},
		{wire.Problem{Headline: "box2's disk is full", Message: "ann uses 5 GB"}, "box2's disk is full", []alertLine{{Text: "ann uses 5 GB"}}},
		{wire.Problem{Headline: "the clocks differ", Message: "the clocks differ (c2 +9 s), so times are wrong"}, "The clocks differ", []alertLine{{Text: "(c2 +9 s), so times are wrong"}}},
		{wire.Problem{Code: "fan_stopped"}, "fan_stopped", nil},
	} {
		title := titleOf(c.problem)
		if detail := detailOf(title, c.problem.Message); title != c.title || !slices.Equal(detail, c.detail) {
			t.Errorf("%+v has the title %q and the detail %v, want %q and %v", c.problem, title, detail, c.title, c.detail)
		}
	}
}

func TestAPageShowsEachAlertOnce(t *testing.T) {
	bodies := lab(1, 1, 1)
	status := bodies["/v1/status"].(wire.Status)
	clocks := wire.Problem{Code: wire.AlarmClocks, Headline: "clocks differ", Message: "c2 is 9 s ahead", Command: "first command\nsecond command"}
	clocks.Alternatives = []wire.Alternative{{When: "Only if c2 is lost", Command: "last resort"}}
	status.Problems = append(status.Problems, clocks, clocks)
	status.Changes = []wire.StatusChange{{At: now, Code: wire.ChangeQuarantined, Device: "box0:gpu0", Headline: "box0:gpu0 failed", Message: "box0:gpu0 failed: XID 79"}}
	bodies["/v1/status"] = status
	bodies["/v1/timeline"] = timelineOf([]wire.Period{{Kind: wire.PeriodOut, Start: *at(-time.Hour), Reason: "XID 79"}}, "box0:gpu0")
	b := open(t, &fakeAPI{bodies: bodies}, false)
	b.shows("/", 200, "no new jobs on gpu0") // a running job can hide the outage in its lane
	for _, path := range []string{"/", "/cluster"} {
		_, page := b.get(path)
		for _, text := range []string{">box0:gpu0 is out of service<", "c2 is 9 s ahead", "first command\nsecond command", "Only if c2 is lost:</p><code>last resort<"} {
			if n := strings.Count(page, text); n != 1 {
				t.Errorf("%s has %q %d times, want once", path, text, n)
			}
		}
		if n := strings.Count(page, "XID 79") - strings.Count(page, "XID 79</title>"); n != 1 {
			t.Errorf("%s shows the cause %d times outside tooltips, want once", path, n)
		}
	}
}
