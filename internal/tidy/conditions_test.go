package tidy

import (
	"go/parser"
	"testing"
)

func TestAmbiguousConditionsAreFound(t *testing.T) {
	for condition, want := range map[string]int{
		"a && b && c":        0,
		"a || b || c":        0,
		"(a && b) || c":      0,
		"a && (b || c)":      0,
		"a || f(b && c)":     0,
		"a && b || c":        1,
		"a || b && c || d":   1,
		"a && (b || c && d)": 1,
		"f(!(a || b && c))":  1,
		"a && b || c && d":   2,
	} {
		syntax, err := parser.ParseExpr(condition)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(ambiguousConditions(syntax)); got != want {
			t.Errorf("%s: found %d, want %d", condition, got, want)
		}
	}
}
