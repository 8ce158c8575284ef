package term

import (
	"io"
	"testing"
)

func TestOnlyTextWithoutAPromptIsTypedAhead(t *testing.T) {
	for _, c := range []struct {
		output, keys string
		want         bool
	}{
		{"", "ls\r", true},
		{"epoch 1\r\n", "ls", true},
		{"\r 10%|#  | 1/10 ", "ls\r", true},
		{"loading... ", "ls\r", true},
		{"epoch 1\r\n", "\r", false},
		{"", "\x1b[1;1R", false},
		{"stopped\r\n(Pdb) ", "c\r", false},
		{"Password:", "x", false},
		{"\x1b[?1049h\r\n", "q", false},
	} {
		d := NewDisplay(io.Discard)
		if _, err := io.WriteString(d, c.output); err != nil {
			t.Fatal(err)
		}
		d.Typed([]byte(c.keys))
		if d.TypedAhead() != c.want {
			t.Errorf("%q after %q: want %v", c.keys, c.output, c.want)
		}
	}
}
