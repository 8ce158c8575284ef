package eventlog

import (
	"testing"
)

func FuzzParseID(f *testing.F) {
	for _, text := range []string{"7", "1-7", "1-7-0", "1--2", "1-2-9223372036854775807"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		id, generation, ok := ParseID(text, 3)
		if !ok {
			return
		}
		if again, g, ok := ParseID(id.Text(generation), 4); !ok || again != id || g != generation || id.Position < 0 {
			t.Errorf("%q is %v of %d, and then %v of %d", text, id, generation, again, g)
		}
	})
}
