package filename

import "testing"

func TestFoldEquatesWhatMacOSAndWindowsDo(t *testing.T) {
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"Results", "results", true},
		{"R\u00c9sum\u00e9", "re\u0301sume\u0301", true},
		{"log. ", "log", true},
		{"r\u00e9sum\u00e9", "resume", false},
	} {
		if same := Fold(c.a) == Fold(c.b); same != c.same {
			t.Errorf("%+q and %+q: got %v, want %v", c.a, c.b, same, c.same)
		}
	}
}
