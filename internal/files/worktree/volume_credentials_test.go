package worktree

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// screen returns the files of a volume at dir, in the project base/p, that are sent and skipped.
func screen(t *testing.T, base, dir string) (sent, skipped, notes string) {
	t.Helper()
	dir = filepath.Join(base, dir)
	full, err := filepath.EvalSymlinks(dir)
	if err != nil {
		t.Fatal(err)
	}
	var entries []Entry
	isDir := map[string]bool{}
	err = filepath.Walk(full, func(name string, info fs.FileInfo, err error) error {
		if err == nil && name != full {
			e := Entry{Path: filepath.ToSlash(name[len(full)+1:]), Mode: info.Mode(), Stamp: Stamp{Size: info.Size()}}
			entries, isDir[e.Path] = append(entries, e), info.IsDir()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	result, err := Screen(t.Context(), filepath.Join(base, "p"), dir, entries)
	if err != nil {
		t.Fatal(err)
	}
	var files []string
	for _, name := range result.Allowed {
		if !isDir[name] && filepath.Base(name) != ".rcignore" {
			files = append(files, name)
		}
	}
	return strings.Join(files, " "), strings.Join(result.Skipped, " "), strings.Join(result.Notes, "\n")
}

// buildResolved is like build, but returns a path without symlinks.
func buildResolved(t *testing.T, script string) string {
	t.Helper()
	base, err := filepath.EvalSymlinks(build(t, "mkdir p; "+script))
	if err != nil {
		t.Fatal(err)
	}
	return base
}

func TestAVolumeSkipsCredentialsLikeASubmission(t *testing.T) {
	for name, c := range map[string]struct{ script, dir, sent, skipped, note string }{
		"ignored files are sent": {
			script: "cd p; new; mk data/a data/x/.netrc data/.ssh/k; lines .gitignore data; lines .rcignore data a",
			dir:    "p/data", sent: "a", skipped: ".ssh x/.netrc", note: `excluded credentials: ".ssh", "x/.netrc"`},
		"a parent completes the name": {
			script: "mk .cache/huggingface/token .cache/huggingface/hub/token",
			dir:    ".cache/huggingface", sent: "hub/token", skipped: "token"},
		"a credential directory":      {script: "mk .ssh/work", dir: ".ssh", skipped: "work"},
		"inside one":                  {script: "mk .ssh/a/b/work", dir: ".ssh/a/b", skipped: "work"},
		"a link to one":               {script: "mk .ssh/work; ln -s ../.ssh p/data", dir: "p/data", skipped: "work"},
		"a link into one":             {script: "mk .ssh/a/work; ln -s ../.ssh/a p/data", dir: "p/data", skipped: "work"},
		"only the link has the name":  {script: "mk x/credentials x/a; ln -s x .aws; ln -s ../.aws p/data", dir: "p/data", sent: "a", skipped: "credentials"},
		"the user's own link":         {script: "mk keys/work; ln -s $PWD/keys ~/.ssh", dir: "keys", skipped: "work"},
		"links inside are preserved":  {script: "mk .ssh/k p/data/a; ln -s ../../.ssh p/data/.ssh", dir: "p/data", sent: ".ssh a"},
		"the project opts in":         {script: "cd p; mk data/.netrc data/.pgpass; lines .rcignore '!data/.netrc'", dir: "p/data", sent: ".netrc", skipped: ".pgpass"},
		"the directory opts in":       {script: "mk .ssh/config .ssh/work; lines .ssh/.rcignore '!config'", dir: ".ssh", sent: "config", skipped: ".rcignore work"},
		"git tracks it":               {script: "new; mk d/id_rsa; save; mk d/.netrc", dir: "d", sent: "id_rsa", skipped: ".netrc"},
		"no opt-in through a link":    {script: "mk .ssh/id_rsa; ln -s ../.ssh p/data; lines p/.rcignore '!data' '!data/**' '!id_rsa'", dir: "p/data", skipped: "id_rsa"},
		"no opt-in for rc's login":    {script: "mk d/.config/rc/logins.yaml; lines d/.rcignore '!**'", dir: "d", skipped: ".config/rc/logins.yaml", note: "never sent"},
		"settings cause a warning":    {script: "mk p/data/.env", dir: "p/data", sent: ".env", note: `sending ".env"`},
		"settings can be excluded":    {script: "mk p/data/.env; lines p/.rcignore .env", dir: "p/data", skipped: ".env"},
		"a hard link to rc's own key": {script: "mk d/a; (cd; mk rc/logins.yaml); ln ~/rc/logins.yaml d/b", dir: "d", sent: "a", skipped: "b"},
	} {
		t.Run(name, func(t *testing.T) {
			sent, skipped, notes := screen(t, buildResolved(t, c.script), c.dir)
			if sent != c.sent || skipped != c.skipped || !strings.Contains(notes, c.note) {
				t.Errorf("sent %q and skipped %q with the notes %q; want %q, %q and %q", sent, skipped, notes, c.sent, c.skipped, c.note)
			}
		})
	}
}

func TestTrackedLinksAreFoundAnywhereOnTheWay(t *testing.T) {
	base := buildResolved(t, `mk .ssh/a/k other/a; cd p; new; mk real/a; ln -s ../.ssh data; ln -s real inner; ln -s loop loop; save
		ln -s ../other mine; ln -s data/a chain; ln -s ../other 'dat?'`)
	want := map[string]string{"data": "data", "data/a": "data", "chain": "data", "inner": "inner", "loop": "loop", "mine": "", "dat?": "", "real": ""}
	for _, withGit := range []bool{true, false} {
		if !withGit {
			t.Setenv("PATH", "")
		}
		for name, link := range want {
			if got := strings.TrimPrefix(strings.Join(TrackedLinks(t.Context(), base+"/p/"+name), " "), base+"/p/"); got != link {
				t.Errorf("%s, with git %v: got %q, want %q", name, withGit, got, link)
			}
		}
	}
}

func TestALinkToAHardLinkOfALoginLeadsToCredentials(t *testing.T) {
	base := buildResolved(t, `mk conf/logins.yaml plain; ln conf/logins.yaml alias; ln -s alias link; ln -s plain other`)
	t.Setenv("RC_CONFIG", base+"/conf/config.yaml")
	for name, want := range map[string]bool{"link": true, "other": false} {
		if got := LeadsToCredentials(base + "/" + name); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
