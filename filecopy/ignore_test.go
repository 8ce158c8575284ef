package filecopy

import (
	"strings"
	"testing"
)

func TestPatternsCanHaveAnyEncoding(t *testing.T) {
	for _, text := range []string{"\uFEFF.env\r\n", "\xff\xfe.\x00e\x00n\x00v\x00\r\x00\n\x00"} {
		g := newIgnore(t.TempDir())
		if g.add(strings.NewReader(text), ""); !g.match(".env", false) {
			t.Errorf("%q does not match", text)
		}
	}
}
