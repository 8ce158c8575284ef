//go:build unix

package worktree

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestTheSmallGitHasNoCommittedSecrets(t *testing.T) {
	dir := build(t, `new; mkdir p; cd p
		mk .netrc .pgpass .ssh/key .env logins.yaml kube private gone code; save
		git rm -q --cached .netrc private gone kube
		lines .gitignore private gone
		for f in .netrc private .env kube; do echo edited >$f; done
		rm -r .pgpass .ssh logins.yaml gone code`)
	t.Setenv("RC_CONFIG", filepath.Join(dir, "p/config.yaml"))
	t.Setenv("KUBECONFIG", filepath.Join(dir, "p/kube"))
	const printBlobs = `git diff HEAD >/dev/null
		git cat-file --batch-all-objects --batch-check | while read id type size; do test $type != blob || git cat-file blob $id; done`
	for _, top := range []string{".", "p"} {
		if got := shell(t, sendWithGit(t, filepath.Join(dir, top)), printBlobs); got != "code" {
			t.Errorf("the .git for %q contains %q, want only code", top, got)
		}
	}
}

func TestAnEmbeddedRepositoryCannotOverrideIgnoreRules(t *testing.T) {
	dir := build(t, `new; mkdir ~/git; lines ~/git/ignore private; mk p/private p/refs/x p/objects/x; lines p/HEAD 'ref: refs/heads/main'`)
	if tree, err := List(t.Context(), filepath.Join(dir, "p")); err == nil {
		t.Errorf("got %q, want an error", names(tree))
	}
	if got := names(list(t, dir)); strings.Contains(got, "private") {
		t.Errorf("got %q, want no ignored file", got)
	}
}

func TestATrackedRecordIsFoundWithoutGit(t *testing.T) {
	dir := build(t, `new r; cd r; mk p/.rc/mirror q/.rc/mirror.lock; save; mk q/.rc/mirror s/.rc/.git; git worktree add -q ../w`)
	t.Setenv("PATH", t.TempDir())
	for project, want := range map[string]bool{"r/p": true, "w/p": true, "r/s": true, "r/q": false} {
		if got, err := TracksRecord(t.Context(), filepath.Join(dir, project)); got != want || err != nil {
			t.Errorf("%s: got %v and %v, want %v", project, got, err, want)
		}
	}
}
