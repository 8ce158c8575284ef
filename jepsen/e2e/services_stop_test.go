package e2e

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestAnAgentThatStopsWaitsForOpenRequestsForALimitedTime(t *testing.T) {
	t.Parallel()
	s := newModelServer(Start(t, bin, Options{Controllers: 1, Devices: 1}))
	n := s.Nodes[0]
	s.set()
	first := s.who(n)
	short, endless := s.begin(n, "short"), s.begin(n, "endless")
	if err := s.Agent.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	s.Eventually("an agent that waits", func() error {
		log, err := os.ReadFile(s.Agent.logPath)
		if err == nil && !strings.Contains(string(log), "waiting for open requests") {
			return errors.New("not in its log")
		}
		return err
	})
	s.create("short")
	if p, err := short(); p != first || err != nil {
		t.Errorf("the open request got %+v, %v; want %+v", p, err, first)
	}
	if _, err := endless(); err == nil || !strings.Contains(err.Error(), "request_cut") {
		t.Errorf("the request without an end got %v, want request_cut", err)
	}
	s.Agent.End(syscall.SIGTERM)
	s.Agent.Start(t)
	if p := s.who(n); p != first {
		t.Errorf("%+v responds, want %+v", p, first)
	}
}
