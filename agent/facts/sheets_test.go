package facts

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"rcd/model"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// writeSheet writes a sheet into a directory.
func writeSheet(t *testing.T, dir, name, text string) {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestInvalidSheetKeepsPublishedOne(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) { writeSheet(t, dir, name, text) }
	write("host.md", "of the host")
	write("host.d/gpu0.md", strings.Repeat("x", 1000))
	write("host.d/gpu9.md", "of no device")
	published := 0
	s := New([]string{"gpu0", "gpu1"}, nil, nil, slog.New(slog.DiscardHandler), func() { published++ })
	read := func() map[string]string {
		s.updateSheets(readSheets(dir, s.devices), nil)
		out := map[string]string{}
		for _, sheet := range s.Facts().Sheets {
			out[sheet.Name] = fmt.Sprint(len(sheet.Body))
		}
		return out
	}
	if got := read(); len(got) != 3 || got[""] != "11" || got["gpu0"] != "1000" || got["gpu1"] != "0" || published != 1 {
		t.Errorf("%v, published %d times", got, published)
	}
	write("host.d/gpu1.md", "\xff\xfd")
	for _, err := range []error{
		os.Remove(filepath.Join(dir, "host.md")), os.Remove(filepath.Join(dir, "host.d/gpu0.md")),
		os.Mkdir(filepath.Join(dir, "host.d/gpu0.md"), 0o700),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if got := read(); len(got) != 1 || got[""] != "0" {
		t.Errorf("%v: two cannot be published, one was deleted", got)
	}
	if n := s.noticed; !strings.Contains(n["gpu0"], "not a regular file") || !strings.Contains(n["gpu1"], "UTF-8") {
		t.Errorf("notices %q", n)
	}
	write("host.d/gpu1.md", "better")
	if got := read(); got["gpu1"] != "6" || s.noticed["gpu1"] != "" {
		t.Errorf("%v, notices %q", got, s.noticed)
	}
}

func TestLongSheetIsCutWithNotice(t *testing.T) {
	for _, tt := range []struct {
		name, text string
		last       string // before the notice
	}{
		{"at a line", strings.Repeat("0123456789\n", 7000), "0123456789\n"},
		{"a long line", strings.Repeat("é", 40000), "é\n"},
		{"a long line behind a short one", "# head\n" + strings.Repeat("x", 70000), "x\n"},
		{"by one byte", strings.Repeat("y", maxSheets-1) + "\nz", "y\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			writeSheet(t, dir, "host.md", tt.text)
			s := readSheets(dir, []string{"gpu0"})
			body := s.bodies[""]
			notice := fmt.Sprintf("[cut: the file has %d bytes, the sheets of a host 64 KiB in all]\n", len(tt.text))
			if len(body) > maxSheets || len(body) < maxSheets-200 || !utf8.ValidString(body) || !strings.HasSuffix(body, tt.last+notice) {
				t.Errorf("%d bytes, end %q", len(body), body[max(0, len(body)-100):])
			}
			if !strings.HasPrefix(s.notices[""], "too long") || len(s.notices) != 1 {
				t.Errorf("notices %q", s.notices)
			}
		})
	}
	dir := t.TempDir()
	writeSheet(t, dir, "host.md", strings.Repeat("é", maxSheets/2))
	if s := readSheets(dir, nil); len(s.bodies[""]) != maxSheets || len(s.notices) != 0 {
		t.Error("a sheet that fits is cut")
	}
	writeSheet(t, dir, "host.md", strings.Repeat("x", maxSheets/2)+"\xff"+strings.Repeat("x", maxSheets))
	if s := readSheets(dir, nil); !strings.Contains(s.notices[""], "UTF-8") {
		t.Errorf("notices %q", s.notices)
	}
}

func TestLongestSheetsOfHostAreCut(t *testing.T) {
	dir := t.TempDir()
	names := []string{"a", "b", "c"}
	writeSheet(t, dir, "host.md", "short\n")
	writeSheet(t, dir, "host.d/a.md", strings.Repeat("a\n", 20000))
	writeSheet(t, dir, "host.d/b.md", strings.Repeat("b\n", 50000))
	writeSheet(t, dir, "host.d/c.md", strings.Repeat("c\n", 5000))
	s := readSheets(dir, names)
	total := 0
	for _, body := range s.bodies {
		total += len(body)
	}
	if total > maxSheets || total < maxSheets-300 || s.bodies[""] != "short\n" || len(s.bodies["c"]) != 10000 || len(s.notices) != 2 {
		t.Errorf("%d bytes in all, c has %d, notices %q", total, len(s.bodies["c"]), s.notices)
	}
	for _, name := range []string{"a", "b"} {
		if !strings.HasSuffix(s.bodies[name], "the sheets of a host 64 KiB in all]\n") {
			t.Errorf("%s ends in %q", name, s.bodies[name][len(s.bodies[name])-80:])
		}
	}
	names = nil
	for n := range 256 {
		name := fmt.Sprintf("gpu%03d", n)
		names = append(names, name)
		writeSheet(t, dir, "host.d/"+name+".md", strings.Repeat("é", 40000))
	}
	total = 0
	for _, body := range readSheets(dir, names).bodies {
		if total += len(body); !utf8.ValidString(body) {
			t.Error("cut inside a rune")
		}
	}
	if total > maxSheets {
		t.Errorf("%d bytes in all", total)
	}
}

func TestCutSheetIsLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	dir := t.TempDir()
	published := 0
	k := New([]string{"gpu0"}, nil, nil, slog.New(slog.NewTextHandler(&log, nil)), func() { published++ })
	for n := range 3 {
		writeSheet(t, dir, "host.md", strings.Repeat("x\n", maxSheets+n))
		k.updateSheets(readSheets(dir, k.devices), nil)
		k.updateSheets(readSheets(dir, k.devices), nil)
	}
	if n := strings.Count(log.String(), "its end is cut"); n != 1 || published != 3 {
		t.Errorf("logged %d times, published %d times:\n%s", n, published, log.String())
	}
	writeSheet(t, dir, "host.md", "short")
	k.updateSheets(readSheets(dir, k.devices), nil)
	if !slices.Contains(k.Facts().Sheets, model.SheetText{Body: "short"}) {
		t.Errorf("%+v", k.Facts().Sheets)
	}
	writeSheet(t, dir, "host.md", strings.Repeat("x\n", maxSheets))
	k.updateSheets(readSheets(dir, k.devices), nil)
	if n := strings.Count(log.String(), "its end is cut"); n != 2 {
		t.Errorf("logged %d times:\n%s", n, log.String())
	}
}
