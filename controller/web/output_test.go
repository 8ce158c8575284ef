package web

import "testing"

func TestACharacterInTwoWritesStaysWhole(t *testing.T) {
	const out, bar = "größe 研究 🎉\n", "██▌"
	for at := range len(out) {
		s := newScreen()
		o := s.options(s, lastLines)
		_, _ = o.Stdout.Write([]byte(out[:at]))
		_, _ = o.Stdout.Write([]byte(out[at:]))
		if got := string(s.html()); got+"\n" != out {
			t.Errorf("split at byte %d: %q, want %q", at, got, out)
		}
	}
	s := newScreen()
	o := s.options(s, lastLines)
	_, _ = o.Stderr.Write([]byte(bar[:1]))
	_, _ = o.Stdout.Write([]byte(out))
	_, _ = o.Stderr.Write([]byte(bar[1:]))
	if got := string(s.html()); got != out+bar {
		t.Errorf("with the other stream in between: %q, want %q", got, out+bar)
	}
}
