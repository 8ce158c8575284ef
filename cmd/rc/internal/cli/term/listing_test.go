package term

import (
	"strings"
	"testing"
)

// A list that is longer than the terminal would scroll it.
func TestWatchReplacesTheScreen(t *testing.T) {
	if got := string(Redrawn("a\nb\n", 24, false)); got != "\x1b[Ha\x1b[K\nb\x1b[K\n\x1b[J" {
		t.Errorf("%q", got)
	}
	if got := string(Redrawn("a\nb\nc\nd\ne\n", 4, false)); strings.Count(got, "\n") != 3 || !strings.Contains(got, "and 3 more lines") {
		t.Errorf("%q", got)
	}
}
