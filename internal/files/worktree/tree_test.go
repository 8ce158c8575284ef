package worktree

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// prelude defines the commands of the scripts: "mk" creates files, and "save" commits all that is not ignored.
const prelude = `set -e
mk() { for f; do mkdir -p "$(dirname "./$f")"; echo "$f" > "./$f"; done; }
lines() { f=$1; shift; printf '%s\n' "$@" > "$f"; }
new() { git init -q --template= "$@"; }
save() { git add -A; git commit -qm x; }
`

// build runs a script in a new directory, as a user who has no settings.
func build(t *testing.T, script string) string {
	t.Helper()
	home := t.TempDir()
	for name, value := range map[string]string{
		"HOME": home, "XDG_CONFIG_HOME": home, "GIT_CONFIG_GLOBAL": home + "/config", "GIT_CONFIG_NOSYSTEM": "1",
	} {
		t.Setenv(name, value)
	}
	config := "[user]\nname=Ann\nemail=ann@example.org\n[protocol \"file\"]\nallow=always\n[maintenance]\nauto=false\n"
	if err := os.WriteFile(home+"/config", []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	shell(t, dir, script)
	return dir
}

func shell(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-c", prelude+script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func list(t *testing.T, dir string) *Tree {
	t.Helper()
	tree, err := List(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

// names returns the files, the links and the empty directories, without the files with patterns.
func names(tree *Tree) string {
	var found []string
	for i, e := range tree.Entries {
		switch {
		case strings.HasSuffix(e.Path, "ignore"):
		case !e.Mode.IsDir():
			found = append(found, e.Path)
		case i+1 == len(tree.Entries) || !strings.HasPrefix(tree.Entries[i+1].Path, e.Path+"/"):
			found = append(found, e.Path+"/")
		}
	}
	return strings.Join(found, " ")
}

func TestTheFilesAreThoseThatGitSees(t *testing.T) {
	for _, c := range []struct{ name, script, dir, want string }{
		{"tracked in an ignored directory", `new; lines .gitignore data/; mk data/big kit/data/loader.py kit/data/x a; git add -f kit/data/loader.py`, ".", "a kit/data/loader.py"},
		{"the global ignore file", `new; mkdir ~/git; lines ~/git/ignore .env .idea; mk .env .idea/x a`, ".", "a"},
		{"core.excludesFile and info/exclude", `new; git config core.excludesFile ~/x; lines ~/x b; mkdir .git/info; lines .git/info/exclude c; mk a b c`, ".", "a"},
		{"deleted and replaced", `new; mk a b c/d e; save; rm -r a b c; mk b/x; ln -s b c`, ".", "b/x c e"},
		{"empty directories", `new; lines .gitignore '*.log' cache; mkdir out cache; mk logs/a.log`, ".", "logs/ out/"},
		{"odd names", "new; lines .gitignore '*.o'; mk ':(top)a' '*' -x ':!b.o' 'c\nd' é é.o", ".", "* -x :(top)a c\nd é"},
		{"a subdirectory", `new; lines .gitignore '*.o' /s/t/b; mk a s/t/a s/t/b s/t/c.o s/t/d.o; git add -f s/t/d.o`, "s/t", "a d.o"},
		{"a link to a subdirectory", `new r; lines r/.gitignore b; mk r/s/a r/s/b; ln -s r/s l`, "l", "a"},
		{"an ignored directory that is named", `new; lines .gitignore out '*.pt'; mk out/1/a.pt out/1/b; lines out/1/.gitignore b`, "out/1", "a.pt"},
		{"a home that ignores everything", `new; lines .gitignore '*'; mk p/a p/b; lines p/.gitignore b`, "p", "a"},
		{"a submodule", `new ~/m; (cd ~/m; mk m.o; save); new; lines .gitignore '*.o'; git submodule -q add ~/m m; mk m/new.o m/x; lines m/.gitignore x`, ".", ".gitmodules m/m.o m/new.o"},
		{"a nested repository", `new; lines .gitignore .env old; new n; new old; mk n/.env n/a n/b.o n/c.o old/a; cd n; lines .gitignore '*.o'; git add -f b.o`, ".", "n/a n/b.o"},
		{"repositories in a plain directory", `lines .gitignore '*.o'; new n; mk a.o n/b.o n/c.o; git -C n add b.o`, ".", "n/b.o"},
		{"a second work tree", `new r; cd r; mk a; save; mkdir .git/info; lines .git/info/exclude b; git worktree add -q ../w; mk ../w/b ../w/c`, "w", "a c"},
		{"a sparse checkout", `new; mk a in/b out/c; save; git sparse-checkout set --sparse-index in`, ".", "a in/b"},
		{"a conflict", `new; mk a; save; git branch b; echo 1 > a; save; git checkout -q b; echo 2 > a; save; git merge -q - || true`, ".", "a"},
		{"UTF-16", `new; printf '\377\376b\0\r\0\n\0' > .gitignore; mk a b`, ".", "a"},
		{"no repository", `lines .gitignore '*.o' /d/; mk a a.o d/x s/d/x s/k.o s/t.o; lines s/.gitignore '!k.o'`, ".", "a s/d/x s/k.o"},
		{"no repository, and other encodings", `printf '\357\273\277b\r\n' > .gitignore; printf '\377\376c\0\r\0\n\0' > .rcignore; mk a b c`, ".", "a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			tree := list(t, filepath.Join(build(t, c.script), c.dir))
			if got := names(tree); got != c.want || len(tree.Unread) > 0 {
				t.Errorf("got %q and %v, want %q", got, tree.Unread, c.want)
			}
		})
	}
}

func TestManyUntrackedFilesAreThoseThatGitLists(t *testing.T) {
	dir := build(t, `new; lines .gitignore '*7' '!17'; mkdir -p s/d; cd s/d; seq 2000 | xargs touch`)
	want := strings.ReplaceAll(shell(t, dir+"/s", "git ls-files --others --exclude-standard"), "\n", " ")
	if tree := list(t, dir+"/s"); names(tree) != want || tree.Files != 1801 || tree.Ignored != 199 {
		t.Errorf("%d files, %d ignored", tree.Files, tree.Ignored)
	}
}

func TestRcignoreAddsAndRemoves(t *testing.T) {
	const files = `lines .gitignore data/ '*.o' 'out/*'; mk a data/big data/small.csv data/d/x.csv out/r src/b src/c.o; `
	for _, kind := range []string{"", "new; save"} {
		dir := build(t, files+kind)
		for _, c := range []struct{ patterns, dir, want string }{
			{"", ".", "a out/ src/b"},
			{"a\n/src/\nout", ".", ""},
			{"!data/small.csv", ".", "a data/small.csv out/ src/b"},
			{"data\n!/data/small.csv", ".", "a data/small.csv out/ src/b"},
			{"!data/small.csv\nsmall.csv", ".", "a out/ src/b"},
			{"!data/none", ".", "a out/ src/b"},
			{"!data/**/*.csv", ".", "a data/d/x.csv data/small.csv out/ src/b"},
			{"!**/x.csv", ".", "a data/d/x.csv out/ src/b"},
			{"!*.csv\n!*.o", ".", "a out/ src/b src/c.o"},
			{"!data/\nbig", ".", "a data/d/x.csv data/small.csv out/ src/b"},
			{"!data/d", ".", "a data/d/x.csv out/ src/b"},
			{"!out/", ".", "a out/r src/b"},
			{"/*\n!src/", ".", "src/b"},
			{"*\n!src/b", ".", "src/b"},
			{"/src/b\n!c.o", "src", "c.o"},
			{"*", "src", "b"},
		} {
			if err := os.WriteFile(dir+"/.rcignore", []byte(c.patterns), 0o600); err != nil {
				t.Fatal(err)
			}
			want := c.want
			if kind == "" && c.dir != "." {
				want = "b c.o" // nothing above applies
			}
			if got := names(list(t, filepath.Join(dir, c.dir))); got != want {
				t.Errorf("%q in %q after %q: got %q, want %q", c.patterns, c.dir, kind, got, want)
			}
		}
	}
}

func TestOnlyItsNameAddsTheRepository(t *testing.T) {
	dir := build(t, `new; mk a; save`)
	for patterns, want := range map[string]bool{"!.git": true, "!/.git/": true, "!.git/HEAD": true, "!*": false, "!.*": false, "!**/HEAD": false} {
		shell(t, dir, "lines .rcignore '"+patterns+"'")
		if got := names(list(t, dir)); strings.Contains(got, ".git/HEAD") != want {
			t.Errorf("%s: %s", patterns, got)
		}
	}
}

func TestIgnoreFilesDecideIfGitCannot(t *testing.T) {
	for name, c := range map[string]struct{ script, variable, value, note string }{
		"no git":            {"", "PATH", "", "git is not installed"},
		"dubious ownership": {"", "GIT_TEST_ASSUME_DIFFERENT_OWNER", "1", "dubious ownership"},
		"a damaged index":   {"echo x > .git/index", "LANG", "C", "index"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := build(t, `new; lines .gitignore '*.o'; mkdir .git/info; lines .git/info/exclude c; mk s/a s/b.o s/c; save; `+c.script)
			t.Setenv("LC_ALL", "C")
			t.Setenv(c.variable, c.value)
			tree := list(t, dir+"/s")
			if names(tree) != "a" || tree.Ignored != 2 || tree.Commit != "" || len(tree.Notes) != 1 || !strings.Contains(tree.Notes[0], c.note) {
				t.Errorf("%+v", tree)
			}
		})
	}
}

func TestTheVariablesOfAHookDoNotMisleadGit(t *testing.T) {
	dir := build(t, `new; lines .gitignore '*.o'; mk s/a.o s/b.o; git add -f s/a.o`)
	t.Setenv("GIT_DIR", ".git")
	t.Setenv("GIT_INDEX_FILE", ".git/none")
	t.Setenv("GIT_LITERAL_PATHSPECS", "1")
	if got := names(list(t, dir+"/s")); got != "a.o" {
		t.Errorf("got %q", got)
	}
}

func TestModifiedMeansThatTheSentFilesDifferFromTheCommit(t *testing.T) {
	const files = `new; lines .gitignore '*.o'; lines .rcignore notes '!k.o'; mk a s/b s/notes/n; save; `
	for script, want := range map[string]bool{
		"mk s/x.o s/k.o s/notes/new; mkdir s/empty; touch s/b; echo >> s/notes/n; echo >> a": false,
		"echo >> s/b": true, "rm s/b": true, "chmod +x s/b": true, "mk s/new": true, "mk s/new; git add s": true,
		"new s/n; cd s/n; mk a; save":                        true,
		"new s/m; (cd s/m; mk a; save); save":                false,
		"new s/m; (cd s/m; mk a; save); save; mk s/m/b":      true,
		"new s/m; (cd s/m; mk a; save); save; echo >> s/m/a": true,
	} {
		dir := build(t, files+script)
		tree := list(t, dir+"/s")
		if got := tree.Modified(t.Context()); got != want || tree.Commit != shell(t, dir, "git rev-parse HEAD") {
			t.Errorf("%s: commit %q, modified %v", script, tree.Commit, got)
		}
	}
	if tree := list(t, build(t, "new; mk a")); tree.Commit != "" || tree.Modified(t.Context()) || len(tree.Notes) > 0 {
		t.Errorf("before the first commit: %+v", tree)
	}
}

func TestWhatTheJobWillMissHasANote(t *testing.T) {
	for script, want := range map[string]string{
		`new; lines .gitignore '*'; mk a`:             "are ignored",
		`mkdir d`:                                     "contains no files",
		`mk a; ln -s ../x l`:                          `"l" is a link to "../x"`,
		`mk a; ln -s "$PWD/a" l`:                      `"l" is a link`,
		`mk a d/b; lines .gitignore d; ln -s d/b l`:   `"l" is a link to "d/b"`,
		`mk a; mkfifo p`:                              `skipped "p"`,
		`mk a d/b d.c; ln -s d/b l; ln -s ../d.c d/m`: "",
	} {
		notes := list(t, build(t, script)).Notes
		if len(notes) != min(len(want), 1) || !strings.Contains(strings.Join(notes, ""), want) {
			t.Errorf("%s: %q", script, notes)
		}
	}
	if notes := list(t, build(t, `mk a; for i in $(seq 30); do ln -s /x l$i; done`)).Notes; len(notes) != maxNotes+1 {
		t.Errorf("%q", notes)
	}
}

func TestWhatCannotBeReadNamesRcignore(t *testing.T) {
	dir := build(t, `mk a d/b; ln -s .rcignore d/.rcignore`)
	_, err := List(t.Context(), dir)
	if unread, ok := errors.AsType[*ReadError](err); !ok || unread.Path != "d/.rcignore" || !strings.Contains(unread.Error(), "in .rcignore") {
		t.Errorf("%v", err)
	}
	if _, err := List(t.Context(), dir+"/none"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing directory: %v", err)
	}
	if _, err := List(t.Context(), dir+"/a"); err == nil {
		t.Error("a file is listed")
	}
}

func FuzzPatterns(f *testing.F) {
	f.Add("data/\n!/data/**/a \r\n#\n\\!x\n!*", "data/x/a")
	f.Fuzz(func(t *testing.T, text, name string) {
		text = "# UTF-8\n" + strings.ReplaceAll(text, "\x00", "")
		p := (*patterns)(nil).with([]byte(text), "")
		p.match(name, false)
		p.leadsInto(name)
		if got := p.match(gitDir, true); !strings.Contains(text, gitDir) && (got == added || got == restored) {
			t.Errorf("%q adds .git", text)
		}
		if got := p.with([]byte("/f"), "d").match("d/f", false); got != removed {
			t.Errorf("%q overrides a deeper file: %d", text, got)
		}
	})
}
