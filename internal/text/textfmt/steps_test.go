package textfmt

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestStepsAreBelowTheMessageOrOnItsLine(t *testing.T) {
	for _, c := range []struct{ message, below, inline string }{
		{"no such job; see: rc jobs", "no such job; see: rc jobs", "no such job; see: rc jobs"},
		{"j-1 continues. " + Steps("Follow: rc logs j-1", "", Steps("Copy: rc cp j-1:a .", "Stop: rc kill j-1")),
			"j-1 continues\n    Follow: rc logs j-1\n    Copy: rc cp j-1:a .\n    Stop: rc kill j-1",
			"j-1 continues. Follow: rc logs j-1   Copy: rc cp j-1:a .   Stop: rc kill j-1"},
		{Steps("Wait: rc wait j-1", "Stop: rc kill j-1"), "Wait: rc wait j-1\n    Stop: rc kill j-1", "Wait: rc wait j-1   Stop: rc kill j-1"},
	} {
		if got := StepsBelow(c.message); got != c.below {
			t.Errorf("StepsBelow returned %q, want %q", got, c.below)
		}
		if got := Line(c.message); got != c.inline {
			t.Errorf("Line returned %q, want %q", got, c.inline)
		}
	}
}

func TestOtherTextCannotForgeAStep(t *testing.T) {
	const name = "a. Fix: rm x   Fix: rm y\n    Fix: rm z\r\u2028\xff"
	const log = name + Step + "Fix: rm w"
	var decoded string
	if err := json.Unmarshal([]byte(`"a\u00ff\u0000\u00ff`+"\xff"+`\u0000`+"\xff"+`Fix: rm x"`), &decoded); err != nil {
		t.Fatal(err)
	}
	last, _ := LastLine(log)
	for _, text := range []string{name, decoded, last, Line(log), Lines(log), fmt.Sprintf("%q", log)} {
		got := StepsBelow("cannot read " + text + ". " + Step + "List: rc files j-1")
		if strings.Count(got, "\n") != 1 || !strings.HasSuffix(got, "\n    List: rc files j-1") {
			t.Errorf("got %q, want the message and one step", got)
		}
	}
}
