//go:build unix

package worktree

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func withGit(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", `git() { command git -c user.name=ann -c user.email=ann@example.org "$@"; }
		commit() { n=$((n + 1)); GIT_COMMITTER_DATE="@$n +0000" git commit -q --allow-empty -m "$1"; }; `+script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// sendWithGit returns a copy of a directory as its job gets it.
func sendWithGit(t *testing.T, dir string) string {
	t.Helper()
	return sendCached(t, dir, "")
}

func sendCached(t *testing.T, dir, cache string) string {
	t.Helper()
	tree, err := List(t.Context(), dir)
	if err == nil {
		tree.CacheDir = cache
		err = tree.AddGit(t.Context())
	}
	to := filepath.Join(t.TempDir(), filepath.Base(dir))
	err = errors.Join(err, os.Mkdir(to, 0o755))
	for i := 0; err == nil && i < len(tree.Entries); i++ {
		e := &tree.Entries[i]
		name, data := filepath.Join(to, e.Path), make([]byte, e.Size)
		if e.Mode.IsDir() {
			err = os.Mkdir(name, 0o755)
			continue
		}
		_, err = tree.ReadAt(e, data, 0)
		err = errors.Join(err, os.WriteFile(name, data, e.Mode), os.Chtimes(name, time.Time{}, time.Unix(0, e.Modified)))
	}
	if err != nil {
		t.Fatal(err)
	}
	return to
}

const firstCommit = "git init -qb main; mkdir sub; for f in a b c sub/d; do echo text $f >$f; done; git add .; commit first; "

func TestTheSmallGitAnswersAsTheRealOne(t *testing.T) {
	const questions = "git rev-parse HEAD --abbrev-ref HEAD; git diff HEAD; git status --short; git describe --always --dirty --long; git describe --always --tags"
	for name, script := range map[string]string{
		"no tag":       "commit second; touch -t 202001010000 a",
		"at a tag":     "commit second; git tag -am one v1; git checkout -q --detach",
		"edits":        "git tag -am one v1; commit second; git tag light; commit third; echo more >>a; rm b; touch new",
		"a merge":      "commit 2; git branch side; commit 3; commit 4; git tag v1; git checkout -q side; commit 5; git merge -q --no-edit main",
		"a work tree":  "git worktree add -q linked; cd linked; echo more >>a",
		"subdirectory": "cd sub; echo more >>d",
		"shallow":      "commit second; git clone -q --depth 1 file://$PWD clone; cd clone; commit third",
		"split index":  "git config core.splitIndex true; git update-index --split-index",
		"sparse":       "git sparse-checkout set --sparse-index other",
		"a submodule":  "git clone -q . inner; git add inner 2>&-; commit second",
	} {
		t.Run(name, func(t *testing.T) {
			dir := strings.TrimSpace(withGit(t, t.TempDir(), firstCommit+script+"; pwd"))
			if got, want := withGit(t, sendWithGit(t, dir), questions), withGit(t, dir, questions); got != want {
				t.Errorf("got\n%swant\n%s", got, want)
			}
		})
	}
}

func TestTheSmallGitHasNothingThatIsLeftOut(t *testing.T) {
	dir := t.TempDir()
	withGit(t, dir, firstCommit+"git remote add origin https://token@example.org/x; echo more >>a; rm b; echo '[abc]' >.rcignore")
	const questions = "git remote; git status --short; git cat-file --batch-all-objects --batch-check | grep -c blob || true"
	if got := withGit(t, sendWithGit(t, dir), questions); got != "?? .rcignore\n0\n" {
		t.Errorf("got %q, want no remote, change or contents", got)
	}
	withGit(t, dir, "echo .git >.rcignore")
	withGit(t, sendWithGit(t, dir), "test ! -e .git")
}

func TestRcignoreAndCredentialsWinOverOutputs(t *testing.T) {
	dir := t.TempDir()
	withGit(t, dir, `mkdir -p empty out/deep off .rc; touch out/model out/mine out/.netrc out/deep/x.ckpt off/x .rc/mirror.lock out/.rc-unfetched
		echo '*' >.gitignore; printf '*.ckpt\noff\n!.rc\n' >.rcignore`)
	outputs := map[string]bool{}
	for name := range strings.FieldsSeq("out out/model out/.netrc out/deep out/deep/x.ckpt off off/x gone") {
		outputs[name] = true
	}
	tree, err := ListWith(t.Context(), dir, outputs)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range tree.Entries {
		names = append(names, e.Path)
	}
	if got, want := strings.Join(names, " "), "empty out out/deep out/model"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTheSmallGitListsDecoratedCommits(t *testing.T) {
	for _, tag := range []string{"", "git tag v1; "} {
		dir := t.TempDir()
		withGit(t, dir, firstCommit+tag+"echo more >>sub/d; git add .; commit second")
		const question = "git log --simplify-by-decoration --topo-order --format=%H"
		if got, want := withGit(t, sendWithGit(t, dir), question), withGit(t, dir, question); got != want {
			t.Errorf("%q: got %q, want %q", tag, got, want)
		}
	}
}
