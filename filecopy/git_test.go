package filecopy

import (
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
)

func symlink(t *testing.T, target, name string) {
	t.Helper()
	if err := os.Symlink(target, name); err != nil {
		t.Fatal(err)
	}
}

func wantText(t *testing.T, name, want string) {
	t.Helper()
	if got, err := os.ReadFile(name); err != nil || string(got) != want {
		t.Errorf("%s contains %.50q, want %.50q: %v", name, got, want, err)
	}
}

// noting returns options whose notes are appended to notes.
func noting(notes *[]string) Options {
	var mu sync.Mutex
	return Options{Patterns: true, Note: func(line string) {
		mu.Lock()
		defer mu.Unlock()
		*notes = append(*notes, line)
	}}
}

func TestADirectoryNeverChangesAnExistingGit(t *testing.T) {
	for name, c := range map[string]struct{ local, git, remote, link string }{
		"new file":               {local: ".git/HEAD", git: ".git", remote: ".git/shallow"},
		"changed file":           {local: ".git/HEAD", git: ".git", remote: ".git/HEAD"},
		"new directory":          {local: ".git/HEAD", git: ".git", remote: ".git/refs/heads/main"},
		"worktree":               {local: ".git", git: ".git", remote: ".git/HEAD"},
		"submodule":              {local: "lib/.git", git: "lib/.git", remote: "lib/.git"},
		"file over a repository": {local: ".git/HEAD", git: ".git", remote: ".git"},
		"nested":                 {local: "a/b/.git/HEAD", git: "a/b/.git", remote: "a/b/.git/shallow"},
		"other case":             {local: ".git/HEAD", git: ".git", remote: ".GIT/shallow"},
		"link into it":           {local: ".git/hooks/a", git: ".git", remote: "hooks/b", link: "hooks>.git/hooks"},
		"link to it":             {local: "store/HEAD", git: "store", remote: "store/shallow", link: ".git>store"},
	} {
		for _, source := range []string{"/", "/.", "/{.,}[a-zA-Z]*"} {
			t.Run(name, func(t *testing.T) {
				src := t.TempDir()
				t.Chdir(t.TempDir())
				write(t, c.local, "mine", 0o600)
				if link, target, ok := strings.Cut(c.link, ">"); ok {
					symlink(t, target, link)
				}
				write(t, src+"/"+c.remote, "the job's", 0o644)
				write(t, src+"/model", "weights", 0o644)
				before := describe(t, c.git)
				var notes []string
				r := mustCopy(t, "pull", src+source, ".", noting(&notes))
				if after := describe(t, c.git); after != before {
					t.Errorf("got\n%swant\n%s", after, before)
				}
				wantText(t, "model", "weights")
				if r.Files != 1 || r.Unread != 0 || len(notes) != 1 || !strings.Contains(notes[0], "existing .git") {
					t.Errorf("got %+v and %q, want one file and one note", r, notes)
				}
			})
		}
	}
}

func TestADestinationInGitIsRefused(t *testing.T) {
	src := t.TempDir()
	write(t, src+"/.git/shallow", "x", 0o644)
	write(t, src+"/file/.git", "gitdir: elsewhere", 0o644)
	for _, c := range []struct{ cwd, from, to string }{
		{".", "/.git", "."},
		{".", "/.git/", ".git"},
		{".", "/.git/*", ".git"},
		{".", "/.g*", ""},
		{".", "/", ".git/new/deep/"},
		{".", "/", "link"},
		{".", "/", "link/new"},
		{".git/hooks", "/", "."},
		{"link", "/", "../new"},
		{".", "/file/.g*", "worktree"},
	} {
		top := t.TempDir()
		write(t, top+"/.git/hooks/a", "mine", 0o600)
		write(t, top+"/worktree/.git", "gitdir: mine", 0o600)
		symlink(t, ".git/hooks", top+"/link")
		t.Chdir(top + "/" + c.cwd)
		before := describe(t, top)
		if _, err := between(t, "pull", src+c.from, c.to, Options{Patterns: true}); !errors.Is(err, ErrTarget) {
			t.Errorf("%+v: got %v, want ErrTarget", c, err)
		}
		if after := describe(t, top); after != before {
			t.Errorf("%+v: got\n%swant\n%s", c, after, before)
		}
	}
}

func TestANewGitNeverHidesTheEnclosingRepository(t *testing.T) {
	src := t.TempDir()
	write(t, src+"/.git/shallow", "x", 0o644)
	write(t, src+"/model", "weights", 0o644)
	t.Chdir(t.TempDir())
	write(t, "repo/.git/HEAD", "mine", 0o600)
	write(t, "repo/project/train.py", "mine", 0o600)
	write(t, "plain/train.py", "mine", 0o600)
	if err := os.Mkdir("repo/empty", 0o700); err != nil {
		t.Fatal(err)
	}
	for to, wantGit := range map[string]bool{"repo/project": false, "repo/empty": true, "repo/new": true, "plain": true} {
		mustCopy(t, "pull", src+"/", to, Options{})
		wantText(t, to+"/model", "weights")
		if _, err := os.Lstat(to + "/.git"); (err == nil) != wantGit {
			t.Errorf("%s: got %v, want a .git: %t", to, err, wantGit)
		}
	}
}

func TestOtherCopiesMayWriteToGit(t *testing.T) {
	src := t.TempDir()
	t.Chdir(t.TempDir())
	write(t, src+"/hook", "x", 0o644)
	write(t, ".git/trees/exp/.git", "gitdir: ../..", 0o600)
	mustCopy(t, "pull", src+"/hook", ".git", Options{})
	wantText(t, ".git/hook", "x")
	mustCopy(t, "pull", src+"/", ".git/trees/exp/out", Options{})
	wantText(t, ".git/trees/exp/out/hook", "x")
	mustCopy(t, "push", src+"/", ".git/uploaded", Options{})
	wantText(t, ".git/uploaded/hook", "x")
}

func TestAnInterruptedCopyCompletesANewGit(t *testing.T) {
	src := t.TempDir()
	large := noise(1 << 20)
	write(t, src+"/repo/.git/HEAD", "head", 0o644)
	write(t, src+"/repo/.git/a/.git/HEAD", "nested", 0o644)
	write(t, src+"/repo/.git/objects/pack", large, 0o444)
	for _, to := range []string{t.TempDir(), t.TempDir() + "/new"} {
		write(t, src+"/repo/.git/index.lock", "", 0o644)
		here, there := net.Pipe()
		served := make(chan struct{})
		go func() {
			defer close(served)
			_ = Serve(t.Context(), &cutting{there, len(large) / 2}) // fails when the connection is cut
		}()
		_, err := Pull(t.Context(), here, src+"/", to, Options{})
		<-served
		if _, statErr := os.Lstat(to + "/repo/.git"); err == nil || statErr == nil {
			t.Fatalf("got %v and %v, want an interrupted copy without .git", err, statErr)
		}
		if err := os.Remove(src + "/repo/.git/index.lock"); err != nil {
			t.Fatal(err)
		}
		r := mustCopy(t, "pull", src+"/", to, Options{})
		if got, want := describe(t, to+"/repo"), describe(t, src+"/repo"); got != want || r.Sent >= r.Bytes {
			t.Errorf("%+v: got\n%swant a resumed copy of\n%s", r, got, want)
		}
	}
}
