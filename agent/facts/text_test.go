package facts

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestTooManyLabelsOmitThoseOfTheLastProbe(t *testing.T) {
	var many []string
	for i := range 300 {
		many = append(many, fmt.Sprintf(`"a%03d":1`, i))
	}
	b := newProbeBench(t)
	b.set("10-first", prints(`{"zone":"z","gpu0.slot":"s"}`))
	b.set("20-many", prints("{"+strings.Join(many, ",")+"}"))
	s := New([]string{"gpu0"}, []Source{b.Source(time.Minute)}, nil, slog.New(slog.DiscardHandler), func() {})
	labels, err := b.pass(context.Background())
	s.update(s.sources[0], labels, err)
	if got := s.labels["gpu0"]; len(got) != maxLabels || got["zone"] != "z" || got["slot"] != "s" || got["a253"] != "1" || got["a254"] != "" {
		t.Errorf("got %v", got)
	}
}

// windows returns an ASCII text as PowerShell stores it.
func windows(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(strings.ReplaceAll(text, "\n", "\r\n"), ""), "\x00") + "\x00"
}

func TestSheetsAndProbesCanHaveAnyEncoding(t *testing.T) {
	dir := t.TempDir()
	for _, text := range []string{"\uFEFF# a\nb\n", windows("# a\nb\n")} {
		writeSheet(t, dir, "host.md", text)
		if got := readSheets(dir, nil); got.bodies[""] != "# a\nb\n" {
			t.Errorf("%q: got %+v", text, got)
		}
	}
	writeSheet(t, dir, "host.md", "# a\ncaf\xe9\n")
	if got := readSheets(dir, nil).notices[""]; !strings.Contains(got, "line 2: the byte 0xE9 is not UTF-8") {
		t.Errorf("Latin-1: got %q", got)
	}
	for _, text := range []string{"\uFEFF{\"a\":\u00a01}", windows("{\"a\":1}\n")} {
		if labels, _, err := parse([]byte(text), nil); err != nil || labels["a"] != "1" {
			t.Errorf("%q: got %v, %v", text, labels, err)
		}
	}
}

func TestEachLabelIsOneShortLineOfUTF8(t *testing.T) {
	s := New([]string{"gpu0"}, []Source{{Name: "any"}}, nil, slog.New(slog.DiscardHandler), func() {})
	s.update(s.sources[0], Labels{"": {"kernel": "6.\xff\xfe1", "zone": "é\x1b[2J\n", "long": "a" + strings.Repeat("é", 600)}}, nil)
	if got := s.labels["gpu0"]; got["kernel"] != "6.?1" || got["zone"] != "é?[2J?" || got["long"] != "a"+strings.Repeat("é", 511) {
		t.Errorf("got %q", got)
	}
}
