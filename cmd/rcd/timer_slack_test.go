package main

import (
	"os"
	"strings"
	"testing"
	"time"
)

// The unit is the only way for a build with cgo that has no privileges.
func TestTheUnitOfAControllerHasItsTimerSlack(t *testing.T) {
	unit, err := os.ReadFile("../../deploy/systemd/rcd-serve.service")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(unit), "\nTimerSlackNSec=")
	value, _, _ := strings.Cut(rest, "\n")
	if slack, err := time.ParseDuration(value); err != nil || slack != controllerTimerSlack {
		t.Errorf("TimerSlackNSec is %q, want %v", value, controllerTimerSlack)
	}
}
