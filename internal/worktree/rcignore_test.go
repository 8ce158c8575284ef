package worktree

import (
	"errors"
	"os"
	"strings"
	"testing"

	"rcd/internal/textfile"
)

// powerShell returns ASCII text as PowerShell 5 appends it to a file.
func powerShell(text string) string { return strings.Join(strings.Split(text, ""), "\x00") + "\x00" }

func writeRules(t *testing.T, file, patterns string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(patterns), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestARcignoreWorksAsTyped(t *testing.T) {
	const all = "Icon a d/a x y"
	dir := build(t, `mk Icon a d/a 'x y'`)
	for _, c := range []struct{ patterns, want string }{
		{"a\rx y\r", "Icon d/"},
		{"a\r\r\nx y\r\r\n", "Icon d/"},
		{"x y\na\x1a", "Icon d/"},
		{"Icon\r\r\nIcon[\r]\na\n", "Icon d/ x y"},
		{"  a\t\n\u200bx\\ y\u00a0\n\t# it's \\a # comment", "Icon d/"},
		{"a\\ \n\\ a\n\\#a\n\\!a\n\\*", all},
		{"./a", "Icon d/a x y"},
		{"a\n! ./d/a", "Icon d/a x y"},
		{"# caf\xe9\na", "Icon d/ x y"},
		{"\xff\xfe" + powerShell("# caf\xe9\r\na\r\n"), "Icon d/ x y"},
		{"données/\n数据\n*.py[cod]\n*\\.pt\n\\.env\n#*#\n.#*\n~/\n~$*\n{{name}}\n**/a/**/b\n/no/such/file\nrun \\#2\n/'90s\n...\n!none", all},
	} {
		writeRules(t, dir+"/.rcignore", c.patterns)
		if tree := list(t, dir); names(tree) != c.want || len(tree.Notes) > 0 {
			t.Errorf("%q: got %q and %q, want %q", c.patterns, names(tree), tree.Notes, c.want)
		}
	}
}

func TestALineThatCannotWorkSelectsNoFiles(t *testing.T) {
	encodings := map[string]string{
		"a\n" + powerShell("private/\r\n"):                "NUL",
		"\xff\xfe" + powerShell("a\r\n") + "private/\n":   "UTF-16",
		"\xff\xfe" + powerShell("a\r\n") + "private/\r\n": "UTF-16",
		powerShell("\nprivate/\n"):                        "NUL",
		"a\ncaf\xe9":                                      "0xE9",
		"a\ncaf\uFFFD":                                    "U+FFFD",
	}
	syntax := map[string]string{}
	for cause, lines := range map[string][]string{
		"its own line":    {"a # large", "a\u00a0#large"},
		"use / instead":   {`d\a`, `d\*.pt`, `d\*`, `d\.env`, `.\d`, `d\`},
		"quotes":          {`"x y"`, "!'a'"},
		"braces":          {"*.{pt,ckpt}"},
		"matches nothing": {"[[:word:]]", "../d", "d/./a", "d//a", "C:/project/d", "./"},
		"line ending":     {"d\rprivate"},
	} {
		for _, line := range lines {
			syntax["a\n"+line+"\n"] = cause
		}
	}
	check := func(script, file string, cases map[string]string) {
		dir := build(t, script+"mk a d/private/key")
		for patterns, cause := range cases {
			writeRules(t, dir+"/"+file, patterns)
			tree, err := List(t.Context(), dir)
			if strings.HasSuffix(file, ".rcignore") {
				if _, err := Screen(t.Context(), dir, dir, []Entry{{Path: "d", Mode: os.ModeDir}}); err == nil {
					t.Errorf("%s with %q: a volume would be sent", file, patterns)
				}
			}
			at, ok := errors.AsType[*textfile.Error](err)
			if tree != nil || !ok || at.Line != 2 || !strings.Contains(at.What, cause) || !strings.Contains(err.Error(), file) {
				t.Errorf("%s with %q: got %v, want line 2 and %q", file, patterns, err, cause)
			}
		}
	}
	check("", ".rcignore", syntax)
	check("", "d/.rcignore", encodings)
	check("", ".gitignore", encodings)
	check("new; ", "d/.gitignore", encodings)
}

func TestSuggestedPatternsAreAccepted(t *testing.T) {
	for _, name := range []string{"run #2", `a\b`, `a\.b`, `a\*`, "a*.pt", "{a,b}", "'90s", "a[1]", "a "} {
		dir := build(t, "mk other")
		writeRules(t, dir+"/"+name, "")
		writeRules(t, dir+"/.rcignore", Pattern(name))
		if got := names(list(t, dir)); got != "other" {
			t.Errorf("%q leaves %q", Pattern(name), got)
		}
	}
}
