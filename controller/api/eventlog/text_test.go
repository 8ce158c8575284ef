package eventlog

import (
	"testing"

	"rcd/fsm/command"
)

func TestTheStateOfAServiceIsASentence(t *testing.T) {
	for parts, want := range map[Text]string{
		{"ready", ""}:                  "service llm is ready",
		{"failed", ": no such device"}: "service llm has failed: no such device",
	} {
		r := Record{Kind: command.EventService, Service: "llm", Parts: parts}
		if got := r.Sentence(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
