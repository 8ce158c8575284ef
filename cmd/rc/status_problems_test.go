package main

import (
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

func statusText(t *testing.T, health wire.Health, problems ...wire.Problem) string {
	t.Helper()
	s := wire.Status{Health: health, Controllers: wire.Quorum{Voters: 1, Reachable: 1, Needed: 1}, Problems: problems}
	var out strings.Builder
	if err := printClusterStatus(&out, &s, time.Now(), false); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestTheStatusHeadlineSaysWhatIsWrong(t *testing.T) {
	gpu := func(id string) wire.Problem {
		return wire.Problem{Code: wire.ProblemQuarantined, Devices: []string{id}, Cause: "XID 79", Headline: id + " is out of service", Message: id + " is out of service: XID 79"}
	}
	minor := wire.Problem{Code: wire.ProblemVersions, Message: "old is running a different version"}
	unknown := wire.Problem{Code: "future", Headline: "host a is too hot", Message: "host a (rack r1) is too hot, so jobs are slow. Cool it"}
	part := wire.Problem{Code: wire.ProblemHostSilent, Message: "host b is unreachable", PartOf: "r2"}
	for want, problems := range map[string][]wire.Problem{
		"degraded: box:gpu0 is out of service":              {minor, gpu("box:gpu0")},
		"degraded: box:gpu0-1 are out of service":           {gpu("box:gpu0"), gpu("box:gpu1")},
		"degraded: host a is too hot (and 1 other problem)": {part, unknown, minor, gpu("box:gpu0")},
	} {
		if got, _, _ := strings.Cut(statusText(t, wire.Degraded, problems...), "\n"); got != "cluster    "+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := statusText(t, wire.Healthy, minor); !strings.HasPrefix(got, "cluster    healthy: no serious problems\n") {
		t.Errorf("a minor problem is in the headline:\n%s", got)
	}
}

func TestStatusPrintsEachCommandWholeOnItsOwnLine(t *testing.T) {
	long := "rc token create --role agent --name " + strings.Repeat("long-", 12) + "host"
	got := statusText(t, wire.Degraded, wire.Problem{
		Code: "future", Message: "it is broken", Command: long,
		Alternatives: []wire.Alternative{{When: "Only if it is lost", Command: "rc raft remove c3"}},
	})
	want := "to check   - it is broken\n" +
		"               " + long + "\n" +
		"             Only if it is lost:\n" +
		"               rc raft remove c3\n"
	if !strings.Contains(got, want) {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
