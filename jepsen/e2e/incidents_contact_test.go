package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/wire"
)

// ageSource is a command that reports how long node3 has been out of contact. The pattern's first
// group captures either a duration or a timestamp.
type ageSource struct{ command, pattern string }

func (s *site) ageSources() []ageSource {
	const age, stamp = `(\d+[smh][\dms]*)`, `"([^"]+)"`
	job := s.jobs[0]
	return []ageSource{
		{"rc why " + job, `unreachable\s+for\s+` + age},
		{"rc describe " + job, `no contact\s+` + age + ` ago`},
		{"rc describe node3:gpu0", `last heartbeat ` + age + ` ago`},
		{"rc devices -o wide | grep node3:gpu0", age + ` ago`},
		{"rc hosts | grep node3", age + ` ago`},
		{"rc describe " + job + " -o json", `"no_contact_since": ` + stamp},
	}
}

func TestTimesAreTrueAfterAMachineTakesTheLeaderAndAnAgent(t *testing.T) {
	// Followers learn of host contacts only every few seconds, which precision allows for. The host
	// stays connected for much longer, so reporting its registration time instead would fail the
	// test.
	const connected, precision = 30 * time.Second, 10 * time.Second
	s := startSite(t)
	defer s.saveTranscript("leader-and-agent.txt")
	time.Sleep(connected)

	leader := s.Leader()
	before := time.Now()
	leader.End(syscall.SIGKILL)
	s.PowerOff(s.Hosts[2])
	after := time.Now()
	wantTrue := func(source string, earliest, latest time.Time) {
		t.Helper()
		if latest.Before(before.Add(-precision)) || earliest.After(after.Add(2*time.Second)) {
			t.Errorf("%s puts the last contact %v before the crash", source, before.Sub(latest))
		}
	}
	problem := s.awaitLossOfNode3()
	if problem.Since == nil {
		t.Fatalf("rc status has no time: %+v", problem)
	}
	wantTrue("rc status", *problem.Since, *problem.Since)
	s.seen = append(s.seen, s.observe("rc status"))
	for _, source := range s.ageSources() {
		start, o := time.Now(), s.observe(source.command)
		s.seen = append(s.seen, o)
		found := regexp.MustCompile(source.pattern).FindStringSubmatch(o.output)
		if found == nil {
			t.Errorf("want a time:\n%s", o)
		} else if age, err := time.ParseDuration(found[1]); err == nil {
			wantTrue(source.command, start.Add(-age), time.Now().Add(-age))
		} else if at, err := time.Parse(time.RFC3339, found[1]); err == nil {
			wantTrue(source.command, at, at)
		} else {
			t.Errorf("%q is no time:\n%s", found[1], o)
		}
	}

	// The controllers keep the time of the last contact only in memory, so rc must not print one
	// after they restart.
	for _, n := range s.Nodes {
		if n != leader {
			n.End(syscall.SIGKILL)
		}
	}
	for _, n := range s.Nodes {
		n.Start(t)
	}
	s.Leader()
	if problem := s.awaitLossOfNode3(); problem.Since != nil {
		t.Errorf("rc status has a time that no controller knows: %+v", problem)
	}
	for _, source := range s.ageSources() {
		o := s.observe(source.command)
		s.seen = append(s.seen, o)
		marked := strings.Contains(o.output, `"last_contact_unknown": true`)
		if o.code != 0 || (!marked && regexp.MustCompile(source.pattern).MatchString(o.output)) {
			t.Errorf("want no time:\n%s", o)
		}
	}
}

// awaitLossOfNode3 waits until rc status reports node3 as unreachable, and returns that problem. If
// the killed leader was in the same rack, the problem is about the whole rack.
func (s *site) awaitLossOfNode3() (problem wire.Problem) {
	s.t.Helper()
	s.Eventually("the loss of node3", func() error {
		status, err := s.status()
		at := slices.IndexFunc(status.Problems, func(p wire.Problem) bool {
			return (p.Code == wire.ProblemHostSilent && p.Host == "node3") || (p.Code == wire.ProblemRackSilent && p.Rack == "r3")
		})
		if at < 0 {
			return fmt.Errorf("%+v (%v)", status.Problems, err)
		}
		problem = status.Problems[at]
		return nil
	})
	return problem
}
