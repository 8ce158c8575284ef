//go:build unix

package worktree

import (
	"os"
	"strings"
	"testing"
)

// The files are old, because an index with recent timestamps is not cached.
const oldCommit = `git init -qb main; mkdir sub; for f in a b c sub/d; do echo text $f >$f; done
	touch -t 202001010000 a b c sub/d; git add .; commit first; `

func TestTheCachedGitAnswersAsAFreshOne(t *testing.T) {
	const questions = `git diff-index --name-status HEAD; git diff HEAD; git ls-files -vs; git describe --always --tags
		git cat-file --batch-all-objects --batch-check`
	dir, cache := t.TempDir(), t.TempDir()
	for _, change := range []string{
		oldCommit,
		"echo more >>a",
		"echo TEXT b >b; rm c",
		"echo text a >a; touch -t 202101010000 a",
		"echo '[bc]' >.rcignore",
		"git update-index --assume-unchanged a",
		"echo more >>sub/d; touch -t 202201010000 sub/d; git add sub; commit second; git tag v1",
		"git update-ref HEAD HEAD~",
		"git update-ref HEAD $(git commit-tree -m root v1^{tree})",
	} {
		withGit(t, dir, change)
		got, want := withGit(t, sendCached(t, dir, cache), questions), withGit(t, sendWithGit(t, dir), questions)
		if got != want {
			t.Fatalf("after %s: got\n%swant\n%s", change, got, want)
		}
	}
}

func TestTheCachedGitIsReusedUnlessItsTimestampsAreRecent(t *testing.T) {
	for script, wantRebuilt := range map[string]bool{oldCommit: false, oldCommit + "touch -t 209901010000 b": true} {
		dir, cache, trace := t.TempDir(), t.TempDir(), t.TempDir()
		withGit(t, dir, script)
		sendCached(t, dir, cache)
		withGit(t, dir, "echo more >>a")
		t.Setenv("GIT_TRACE", trace+"/log")
		sendCached(t, dir, cache)
		if slow := withGit(t, trace, "grep -E 'read-tree|ls-tree' log || true"); (slow != "") != wantRebuilt {
			t.Errorf("after %s: ran %q, want a rebuild: %v", script, slow, wantRebuilt)
		}
	}
}

func TestTheCacheRejectsOtherKeysAndDamagedFiles(t *testing.T) {
	tree := &Tree{Dir: "/project", CacheDir: t.TempDir()}
	tree.WriteCache("slot", "key", []byte("value"))
	if got, _ := tree.ReadCache("slot", "key"); string(got) != "value" {
		t.Errorf("got %q, want the value", got)
	}
	if _, found := tree.ReadCache("slot", "other"); found {
		t.Error("found a value under another key")
	}
	for _, size := range []int64{cacheHeaderSize + 1, 1} {
		if err := os.Truncate(tree.cacheFile("slot"), size); err != nil {
			t.Fatal(err)
		}
		if _, found := tree.ReadCache("slot", "key"); found {
			t.Errorf("found a value in a file truncated to %d bytes", size)
		}
	}
}

func TestAnUnchangedRepositoryNeedsFewProcesses(t *testing.T) {
	dir, cache, trace := t.TempDir(), t.TempDir(), t.TempDir()
	withGit(t, dir, oldCommit)
	sendCached(t, dir, cache)
	t.Setenv("GIT_TRACE", trace+"/log")
	sendCached(t, dir, cache)
	const want = 10 // including two for the list of files
	if ran := withGit(t, trace, "grep built-in log"); strings.Count(ran, "\n") > want {
		t.Errorf("want at most %d processes, got:\n%s", want, ran)
	}
}
