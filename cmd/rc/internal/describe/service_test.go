package describe

import (
	"testing"
	"time"

	"rcd/wire"
)

func TestTheStopOfAServiceDoesNotDependOnTheWordingOfItsReason(t *testing.T) {
	for _, reason := range []string{"other words", "stopped by bob"} {
		s := &wire.Service{Name: "llm", State: "stopped", Reason: reason, StoppedBy: "ann", StopReason: "new model"}
		if got, want := ServiceSentence(s, time.Now()), `service llm was stopped by ann: "new model"`; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
