package worktree

import (
	"errors"
	"maps"
	"os"
	"strings"
	"testing"

	"rcd/internal/text/textfile"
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
		{"données/\n数据\n*.py[cod]\n*\\.pt\n\\.env\n#*#\n.#*\n~/\n~$*\n~*\n/~/x\n/\\*.txt\nb\\[1].txt\nb\\[a-z\\].txt\n{{name}}\n**/a/**/b\n/no/such/file\nrun \\#2\n/'90s\n...\n!none", all},
	} {
		writeRules(t, dir+"/.rcignore", c.patterns)
		if tree := list(t, dir); names(tree) != c.want || len(tree.Notes) > 0 {
			t.Errorf("%q: got %q and %q, want %q", c.patterns, names(tree), tree.Notes, c.want)
		}
	}
}

func TestALineThatCannotWorkSelectsNoFiles(t *testing.T) {
	encodings := map[string]string{
		"a\n" + powerShell("private/\r\n"):                                      "NUL",
		"\xff\xfe" + powerShell("a\r\n") + "private/\n":                         "UTF-16",
		"\xff\xfe" + powerShell("a\r\n") + "private/\r\n":                       "UTF-16",
		powerShell("\nprivate/\n"):                                              "NUL",
		"\xff\xfe" + powerShell("x\r\n# own") + "\nprivate/\n":                  "retype",
		"\xff\xfe" + powerShell("x\r\n") + "private/\r\n" + powerShell("y\r\n"): "retype",
		"a\n# own" + powerShell("private/"):                                     "retype",
		"a\nx\rprivate/\r":                                                      "line ending",
		"a\n# own\rprivate/\r":                                                  "line ending",
		"a\ncaf\xe9":                                                            "0xE9",
		"a\ncaf\uFFFD":                                                          "U+FFFD",
	}
	syntax := map[string]string{}
	for cause, lines := range map[string][]string{
		"its own line":         {"a # large", "a\u00a0#large"},
		"use / instead":        {`d\a`, `d\*.pt`, `d\*`, `.\d`, `d\`},
		"remove the backslash": {`d\.env`, `k\.txt`, `mock\.egg-info/`, `\*.txt`},
		"/ for a directory":    {`private\[a-z].txt`},
		"quotes":               {`"x y"`, "!'a'", "`a`"},
		"braces":               {"*.{pt,ckpt}"},
		"matches nothing":      {"[[:word:]]", "../d", "d/./a", "d//a", "C:/project/d", "~/private", "./"},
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
	maps.DeleteFunc(encodings, func(patterns, _ string) bool { return textfile.IsUTF16([]byte(patterns)) })
	check("new; mkdir -p .git/info; ", ".git/info/exclude", encodings)
	check("new d; mkdir -p d/.git/info; ", "d/.git/info/exclude", encodings)
}

func TestPatternsThatGitMisreadsDoNotSendFiles(t *testing.T) {
	for _, file := range []string{".gitignore", ".git/info/exclude"} {
		dir := build(t, "new; mkdir -p .git/info; mk a private/key")
		writeRules(t, dir+"/"+file, "Icon\r\r\nIcon[\r]\n\uFEFFprivate/\n")
		if got := names(list(t, dir)); got != "a" {
			t.Errorf("%s with a byte order mark in a later line: got %q, want a", file, got)
		}
	}
	dir := build(t, "new; mkdir -p .git/info; mk private/key")
	writeRules(t, dir+"/.git/info/exclude", "\xff\xfe"+powerShell("private/\r\n"))
	if _, err := List(t.Context(), dir); err == nil || !strings.Contains(err.Error(), "UTF-16") {
		t.Errorf("an exclude file in UTF-16: got %v, want a refusal", err)
	}
}

func TestAHugeRcignoreIsNotToldToExcludeItself(t *testing.T) {
	dir := build(t, "mk a")
	writeRules(t, dir+"/.rcignore", strings.Repeat("\n", MaxIgnoreFile+1))
	_, err := List(t.Context(), dir)
	if !errors.Is(err, textfile.SizeError(MaxIgnoreFile)) || strings.Count(err.Error(), ".rcignore") != 1 {
		t.Errorf("got %v, want only the file and its limit", err)
	}
}

func TestSuggestedPatternsAreAccepted(t *testing.T) {
	for _, name := range []string{"run #2", `a\b`, `a\.b`, `a\*`, "a*.pt", "{a,b}", "'90s", "a[1]", "a[a-z]", "*.txt", "`a`", "a "} {
		dir := build(t, "mk other")
		writeRules(t, dir+"/"+name, "")
		writeRules(t, dir+"/.rcignore", Pattern(name))
		if got := names(list(t, dir)); got != "other" {
			t.Errorf("%q leaves %q", Pattern(name), got)
		}
	}
}
