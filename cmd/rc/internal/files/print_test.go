package files

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/files/bundle"
	"rcd/wire"
)

var now = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)

func entry(name string, size int64) bundle.Entry {
	return bundle.Entry{Path: []byte(name), Type: bundle.File, Size: size, Modified: now.Add(-time.Hour).UnixNano()}
}

func printed(t *testing.T, l *List, output string) string {
	t.Helper()
	var out strings.Builder
	if err := l.Print(&table.Page{Writer: &out, Cols: 80}, output, now); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestEachNameIsOneLineThatFitsAndCannotBeMisread(t *testing.T) {
	l := &List{ID: "j-1", path: ".", job: &wire.Job{}}
	for _, name := range []string{"out/größe 1", "a\nb", "\x1b[2J", "txt\u202egpj", "bad\xff", "x ", `"x "`, "a -> b", strings.Repeat("long/", 30) + "last.pt"} {
		l.add(entry(name, 999_900_000), Place{})
	}
	const want = `SIZE      MODIFIED  PATH
999.9 MB  1h ago    out/größe 1
999.9 MB  1h ago    "a\nb"
999.9 MB  1h ago    "\x1b[2J"
999.9 MB  1h ago    "txt\u202egpj"
999.9 MB  1h ago    "bad\xff"
999.9 MB  1h ago    "x "
999.9 MB  1h ago    "\"x \""
999.9 MB  1h ago    "a -> b"
999.9 MB  1h ago    …g/long/long/long/long/long/long/long/long/long/long/last.pt
`
	if got := printed(t, l, table.FormatTable); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	var decoded List
	text := printed(t, l, table.FormatJSON)
	if err := json.Unmarshal([]byte(text), &decoded); err != nil || strings.ContainsAny(text, "\x1b\u202e") {
		t.Fatalf("error %v, JSON %q; want it valid and escaped", err, text)
	}
	for i, f := range decoded.Files {
		if f.RawPath != nil {
			f.Path = string(f.RawPath)
		}
		if f.Path != l.Files[i].Path {
			t.Errorf("JSON has %q, want %q", f.Path, l.Files[i].Path)
		}
	}
}

func TestAChangedFileWinsAndThenTheLowerRank(t *testing.T) {
	l := &List{ID: "j-1", path: "out", job: &wire.Job{}}
	for _, f := range []struct {
		host, name string
		received   bool
	}{
		{"first", "out/a", true}, {"first", "out/b", false}, {"first", "out/d", true}, {"first", "outside", false},
		{"second", "out/a", false}, {"second", "out/b", false}, {"second", "out/c", false}, {"second", "out/d", true},
	} {
		e := entry(f.name, 1)
		e.Received = f.received
		l.add(e, Place{Host: f.host})
	}
	l.merge()
	var got []string
	for _, f := range l.Files {
		got = append(got, f.Path+"@"+f.Host)
	}
	if want := "out/a@second out/b@first out/c@second out/d@first"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
