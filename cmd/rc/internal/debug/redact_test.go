package debug

import (
	"testing"

	"rcd/wire"
)

func TestSentencesLoseTheirFreeText(t *testing.T) {
	for sentence, want := range map[string]string{
		"ann submitted job j-1 (lr=3: x)":                "ann submitted job j-1",
		"j-1 of ann ended: failed; its last line (x)":    "j-1 of ann ended",
		"j-1 of ann now has the name x":                  "j-1 of ann",
		"service qwen has failed after printing x":       "service qwen has failed",
		"box:gpu0 was taken out of service: hook said x": "box:gpu0 was taken out of service",
		"j-2 of bob was assigned to box:gpu0":            "j-2 of bob was assigned to box:gpu0",
	} {
		if got := withoutDetails(sentence); got != want {
			t.Errorf("%q became %q, want %q", sentence, got, want)
		}
	}
}

func TestMessagesOfUnknownCodesAreOmitted(t *testing.T) {
	s := wire.Status{Problems: []wire.Problem{{Code: "of_a_later_version", Message: "x"}, {Code: wire.AlarmDisk, Message: "full"}}}
	redactStatus(&s)
	if s.Problems[0].Message != omitted || s.Problems[1].Message != "full" {
		t.Errorf("want only the message about the disk: %+v", s.Problems)
	}
}
