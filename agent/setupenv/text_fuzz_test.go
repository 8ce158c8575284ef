package setupenv

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// FuzzLiteralAssignments checks that the assignments taken from a setup, which a shell evaluates,
// can run no command, and that a quoted constant is found unless it is in a comment.
func FuzzLiteralAssignments(f *testing.F) {
	for _, text := range []string{`A=1 B="x y" C='$(z)' pip install .; export D=$E F="$G" PATH=/x # H=1`, "A=\"`b`\" A=a'b A=~ A=a\\\nb", "A='\n'"} {
		f.Add(text)
	}
	inert := regexp.MustCompile("'[^']*'|\"[^\"$`\\\\]*\"")
	f.Fuzz(func(t *testing.T, text string) {
		for _, assignment := range literalAssignments(text) {
			unquoted := inert.ReplaceAllString(assignment, "")
			if !strings.Contains(text, assignment) || strings.ContainsAny(unquoted, " \t\n\"'`$\\;&|<>()*?~#") {
				t.Fatalf("%q has the assignment %q", text, assignment)
			}
		}
		constant := "A='" + strings.ReplaceAll(text, "'", "") + "'"
		if got := literalAssignments("# B=1\nexport " + constant + "; make"); !slices.Equal(got, []string{constant}) {
			t.Fatalf("got %q, want %q", got, constant)
		}
	})
}
