package alarmtext

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestLongProblemsAndSecondCommandsAreRejected(t *testing.T) {
	for message, want := range map[string]string{
		"box is down, so rc waits 1.5 s. Check agent.yaml": "",
		"box is down. Jobs wait. Check it":                 "3 sentences",
		strings.Repeat("box is down; ", 20):                "60 words",
		"box is down. First run rc status":                 "more than one command",
	} {
		got := faultOf(wire.Problem{Headline: "box is down", Message: message, Command: "rc hosts"})
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%q: got %q, want %q", message, got, want)
		}
	}
}
