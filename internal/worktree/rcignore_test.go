package worktree

import (
	"os"
	"strings"
	"testing"
)

func TestARcignoreWorksAsTypedOrHasANote(t *testing.T) {
	const all = "Icon a d/a x y"
	dir := build(t, `mk Icon a d/a 'x y'`)
	for _, c := range []struct{ patterns, want, note string }{
		{"a\rx y\r", "Icon d/", ""},
		{"a\r\r\nx y\r\r\n", "Icon d/", ""},
		{"Icon\r\r\na\n", "Icon d/ x y", ""},
		{"  a\t\n\u200bx\\ y\u00a0\n\t# it's \\a # comment", "Icon d/", ""},
		{"a\\ \n\\ a\n\\#a\n\\!a\n\\*", all, ""},
		{"./a", "Icon d/a x y", ""},
		{"a\n! ./d/a", "Icon d/a x y", ""},
		{"# caf\xe9\na", "Icon d/ x y", ""},
		{"a # large", all, "its own line"},
		{`d\a`, all, "use / instead"},
		{`d\*.pt`, all, "use / instead"},
		{`"x y"`, all, "quotes"},
		{"[[:word:]]", all, "matches nothing"},
	} {
		if err := os.WriteFile(dir+"/.rcignore", []byte(c.patterns), 0o600); err != nil {
			t.Fatal(err)
		}
		tree := list(t, dir)
		if got := names(tree); got != c.want || len(tree.Notes) != min(len(c.note), 1) || !strings.Contains(strings.Join(tree.Notes, ""), c.note) {
			t.Errorf("%q: got %q and %q, want %q and %q", c.patterns, got, tree.Notes, c.want, c.note)
		}
	}
}

// PowerShell writes UTF-16, and another shell then appends UTF-8.
func TestARcignoreInTwoEncodingsIsAnError(t *testing.T) {
	unread := list(t, build(t, `mk a bc; printf '\377\376a\0\n\0bc\n' > .rcignore`)).Unread
	if len(unread) != 1 || !strings.HasSuffix(unread[0].Error(), "save it as UTF-8") {
		t.Errorf("%v", unread)
	}
}
