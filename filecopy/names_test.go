package filecopy

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestNamesThatADiskConfusesOrRejectsAreLeftOut(t *testing.T) {
	n := newNames(func(_, name string, others []string) (bool, string) {
		return utf8.ValidString(name) && !strings.ContainsAny(name, "?|\n"), strings.Join(others, " and ")
	})
	for _, c := range []struct{ entry, want string }{
		{"N10.csv", ""},
		{"n10.csv", "same name as N10.csv;"},
		{"N10.csv.", "same name as N10.csv;"},
		{"caf\u00e9", ""},
		{"CAFE\u0301", "same name as caf\u00e9;"},
		{"cafe", ""},
		{"Out", ""},
		{"Out/n10.csv", ""},
		{"Out/N10.csv", "same name as Out/n10.csv;"},
		{"out", "same name as Out;"},
		{"out/deep", "its directory"},
		{"out/deep/x", "its directory"},
		{"a*b", ""},
		{"what?.png", unsupportedName},
		{"why?.png", unsupportedName},
		{"a|b", unsupportedName},
		{"a\nb", unsupportedName},
		{"caf\xff", unsupportedName},
	} {
		if got := n.admit(c.entry); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%q: %q, want %q", c.entry, got, c.want)
		}
	}
}

func TestADiskThatKeepsNamesApartGetsThemAll(t *testing.T) {
	for way := range both {
		dir := t.TempDir()
		for _, name := range []string{"N10.csv", "n10.csv", "Out/what?.png", "out/a", "out/a."} {
			write(t, dir+"/src/"+name, name, 0o644)
		}
		mustCopy(t, way, dir+"/src", dir+"/dst", Options{})
		if got, want := describe(t, dir+"/dst"), describe(t, dir+"/src"); got != want {
			t.Errorf("%s: got\n%swant\n%s", way, got, want)
		}
	}
}
