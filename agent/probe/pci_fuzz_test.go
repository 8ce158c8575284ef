package probe

import (
	"testing"
)

func FuzzCanonicalPCI(f *testing.F) {
	for _, text := range []string{"00000000:3B:00.0", "3b:00", "1:2:3:4"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		address, ok := CanonicalPCI(text)
		if again, okAgain := CanonicalPCI(address); again != address || okAgain != ok {
			t.Errorf("%q is %q, and then %q", text, address, again)
		}
	})
}
