package diagnosis

import (
	"strings"
	"testing"

	"rcd/internal/text/textfmt"
)

func TestALogCannotContainAStep(t *testing.T) {
	for _, marker := range []string{textfmt.Step, textfmt.Step[:1] + "\x1b[0m" + textfmt.Step[1:]} {
		if got := plainLines("Error: x" + marker + "Fix: rc kill j-1"); strings.Contains(got[0], textfmt.Step) {
			t.Errorf("got %q, want no marker", got)
		}
	}
}
