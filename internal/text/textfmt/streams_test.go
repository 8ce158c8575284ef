package textfmt

import (
	"io"
	"strings"
	"testing"
)

func TestAnotherStreamBeginsANewLine(t *testing.T) {
	// The parts between the bars go to stderr and stdout in turn.
	for parts, want := range map[string]string{
		"a\n|b\n|c":                "a\nb\nc",
		"\r50%|acc\n|\r60%":        "\r50%\nacc\n\r60%",
		"50%\r|acc\n":              "50%\r\nacc\n",
		"\r100%|acc\n|\nnext\n":    "\r100%\nacc\nnext\n",
		"|acc|\r50%|\n":            "acc\n\r50%\n",
		"\r50%\r   \r|acc\n|\r50%": "\r50%\r   \racc\n\r50%",
		"a\n\x1b[0m|b\n":           "a\n\x1b[0mb\n",
		"a||b":                     "ab",
	} {
		var got strings.Builder
		stdout, stderr := SeparateStreams(&got, &got)
		for i, part := range strings.Split(parts, "|") {
			if n, err := io.WriteString([]io.Writer{stderr, stdout}[i%2], part); n != len(part) || err != nil {
				t.Fatalf("wrote %d bytes of %q: %v", n, part, err)
			}
		}
		if got.String() != want {
			t.Errorf("%q: %q, want %q", parts, got.String(), want)
		}
	}
}
