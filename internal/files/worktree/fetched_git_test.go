package worktree

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestGitIgnoresAFetchedDirectoryUntilItIsRenamedOrUnmarked(t *testing.T) {
	t.Chdir(t.TempDir())
	check := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(files int64, want string) {
		t.Helper()
		tree, listErr := List(t.Context(), ".")
		got, err := runGit(t.Context(), ".", "status", "--porcelain")
		check(listErr, err)
		if got != want || tree.Files != files {
			t.Errorf("git status is %q and %d files are sent, want %q and %d", got, tree.Files, want, files)
		}
	}
	_, err := runGit(t.Context(), ".", "init")
	check(err, os.MkdirAll(".git/info", 0o777), os.WriteFile(".git/info/exclude", []byte("private"), 0o666))
	for _, dir := range []string{"a-1", "j-2", "exp [1]/j-3"} {
		check(os.MkdirAll(dir, 0o777), MarkFetched(dir))
		check(os.WriteFile(dir+"/model", nil, 0o666), os.WriteFile(dir+"/private", nil, 0o666))
	}
	expect(0, "")
	check(os.Remove(filepath.Join("j-2", fetchedMark)))
	expect(1, "?? j-2/\n")
	check(os.Rename("a-1", "sweep"))
	expect(3, "?? j-2/\n?? sweep/\n")
}
