package tidy

import (
	"go/parser"
	"testing"
)

func TestHiddenWritesAreFound(t *testing.T) {
	for statement, want := range map[string]int{
		"if a {}":                                    0,
		"if err := f(); err != nil {}":               0,
		"if v, ok := m[k]; ok {}":                    0,
		"if s.n = f(); s.n > 0 {}":                   0,
		"if s = f(); s.isFull() {}":                  0,
		"if m[k]++; m[k] > 1 {}":                     0,
		"switch v := f(); v {}":                      0,
		"switch v := f(); { case a, v > 0: }":        0,
		"if s.n = r.n; r.n > 0 {}":                   1,
		"if err = f(); r.err != nil {}":              1,
		"if v := f(); ok { g(v) }":                   1,
		"switch v := f(); v.(type) {}":               0,
		"switch f(); v.(type) {}":                    1,
		"if _ = f(); g(func(_ int) {}) {}":           1,
		"if n++; done {}":                            1,
		"if wg.Wait(); err != nil {}":                1,
		"if delete(m, k); len(m) == 0 {}":            1,
		"if slots <- 1; done {}":                     1,
		"if a {} else if b = true; c {}":             1,
		"switch v = f(); { case a: g(v) }":           1,
		"if f(); a { go func() { if g(); b {} }() }": 2,
	} {
		syntax, err := parser.ParseExpr("func() { " + statement + " }")
		if err != nil {
			t.Fatal(err)
		}
		if got := len(hiddenWrites(syntax)); got != want {
			t.Errorf("%s: found %d, want %d", statement, got, want)
		}
	}
}
