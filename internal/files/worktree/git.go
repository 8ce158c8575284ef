package worktree

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	gitDir = ".git"
	// manyUntracked is the number of untracked paths above which listing them with git ls-files
	// beats git check-ignore. Listing rereads all directories, but is three times faster per path.
	manyUntracked = 500
)

// foreignVariables are environment variables that point Git at another repository or change how it
// interprets paths. They are removed because rc may run from a hook, where Git sets them.
var foreignVariables = []string{
	"GIT_DIR", "GIT_WORK_TREE", "GIT_COMMON_DIR", "GIT_INDEX_FILE", "GIT_PREFIX", "GIT_OBJECT_DIRECTORY",
	"GIT_LITERAL_PATHSPECS", "GIT_GLOB_PATHSPECS", "GIT_NOGLOB_PATHSPECS", "GIT_ICASE_PATHSPECS",
}

// gitCommand returns a git command that takes no optional locks and does not start fsmonitor.
func gitCommand(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "git", append([]string{"-c", "core.fsmonitor="}, args...)...)
	cmd.Dir, cmd.WaitDelay = dir, time.Second
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains(foreignVariables, name)
	})
	cmd.Env = append(cmd.Env, "GIT_OPTIONAL_LOCKS=0")
	return cmd
}

// runGit runs git in dir and returns its stdout, even if it fails.
func runGit(ctx context.Context, dir string, args ...string) (string, error) {
	var out strings.Builder
	var stderr bytes.Buffer
	cmd := gitCommand(ctx, dir, args...)
	cmd.Stdout, cmd.Stderr = &out, &stderr
	err := cmd.Run()
	return out.String(), gitError(err, &stderr)
}

// gitError replaces a bare exit status with the first line of Git's stderr.
func gitError(err error, stderr *bytes.Buffer) error {
	if line, _, _ := strings.Cut(strings.TrimSpace(stderr.String()), "\n"); err != nil && line != "" {
		return fmt.Errorf("git reports %q", line)
	}
	if errors.Is(err, exec.ErrNotFound) {
		return errors.New("git is not installed")
	}
	return err
}

// repository answers which paths Git tracks or ignores. Paths are relative to the same root as the
// walker's paths and patterns.
type repository struct {
	commit  string
	tracked map[string]bool // true for files and submodules, false for their parent directories
	// outer is the enclosing repository if this one is nested but is not a submodule. The outer
	// ignore rules also apply.
	outer *repository

	top  string // the directory that contains .git
	skip int    // length of the prefix to strip to make a path relative to top

	asked     atomic.Int64           // number of paths passed to ignores so far
	untracked func() map[string]bool // the files that git would add; runs git once

	mu      sync.Mutex // guards the following
	checker *exec.Cmd  // git check-ignore; started for the first untracked file
	request io.WriteCloser
	reply   *bufio.Reader
	stderr  bytes.Buffer
	err     error
}

// openRepository loads the tracked files under dir, prefixing their paths with at. It returns nil
// if dir is not in a work tree.
func openRepository(ctx context.Context, dir, at string, excludes []string) (*repository, error) {
	var head string
	var wg sync.WaitGroup
	wg.Go(func() {
		head, _ = runGit(ctx, dir, "rev-parse", "--is-inside-work-tree", "--verify", "--quiet", "HEAD")
	}) // fails before the first commit
	files, err := runGit(ctx, dir, "ls-files", "-z")
	wg.Wait()
	inside, commit, _ := strings.Cut(strings.TrimSpace(head), "\n")
	if err != nil || inside != "true" {
		return nil, err
	}
	r := &repository{commit: commit, tracked: make(map[string]bool, strings.Count(files, "\x00"))}
	r.untracked = sync.OnceValue(func() map[string]bool {
		// A failure is harmless, because unlisted paths are passed to git check-ignore.
		files, _ := runGit(ctx, dir, append([]string{"ls-files", "-z", "--others", "--exclude-standard"}, excludes...)...)
		found := make(map[string]bool, strings.Count(files, "\x00"))
		for name := range strings.SplitSeq(files, "\x00") {
			found[join(at, name)] = true
		}
		return found
	})
	for name := range strings.SplitSeq(files, "\x00") {
		if name == "" {
			continue
		}
		name = join(at, name)
		r.tracked[name] = true
		for end := strings.LastIndexByte(name, '/'); end > 0 && !r.tracks(name[:end]); end = strings.LastIndexByte(name[:end], '/') {
			r.tracked[name[:end]] = false
		}
	}
	return r, nil
}

// tracks reports whether name is tracked or is a directory containing tracked files. r can be nil.
func (r *repository) tracks(name string) bool {
	if r == nil {
		return false
	}
	_, ok := r.tracked[name]
	return ok
}

// ignores reports for each name whether git ignores it. It is safe for concurrent use.
func (r *repository) ignores(ctx context.Context, names []string) ([]bool, error) {
	var untracked map[string]bool
	if r.asked.Add(int64(len(names))) > manyUntracked {
		untracked = r.untracked()
	}
	ignored := make([]bool, len(names))
	var request []byte
	var open []int
	for i, name := range names {
		if !untracked[name] {
			// The "./" prefix stops Git from treating a leading colon as pathspec magic.
			request, open = append(append(append(request, "./"...), name[r.skip:]...), 0), append(open, i)
		}
	}
	if len(open) == 0 {
		return ignored, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.checker == nil && r.err == nil {
		r.err = r.startChecker(ctx)
	}
	if r.err != nil {
		return nil, r.err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	// Write concurrently to avoid a deadlock on full pipes. If the write fails, so does the read.
	wg.Go(func() { _, _ = r.request.Write(request) })
	// Each reply has four fields: source file, line number, pattern and path. An empty or negated
	// pattern means that the path is not ignored.
	for i := range 4 * len(open) {
		field, err := r.reply.ReadString(0)
		if err != nil {
			r.err = r.stopChecker()
			if r.err == nil {
				r.err = fmt.Errorf("git check-ignore: %w", err)
			}
			return nil, r.err
		}
		if i%4 == 2 {
			ignored[open[i/4]] = field[0] != 0 && field[0] != '!'
		}
	}
	return ignored, nil
}

func (r *repository) startChecker(ctx context.Context) error {
	cmd := gitCommand(ctx, r.top, "check-ignore", "--stdin", "-z", "--verbose", "--non-matching", "--no-index")
	cmd.Env, cmd.Stderr = append(cmd.Env, "GIT_FLUSH=1"), &r.stderr
	request, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	reply, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		r.checker, r.request, r.reply = cmd, request, bufio.NewReader(reply)
	}
	return err
}

// stopChecker stops git check-ignore and waits for it. Git exits with status 1 if no path was
// ignored, so an error does not always indicate a failure.
func (r *repository) stopChecker() error {
	if r.checker == nil {
		return nil
	}
	_ = r.request.Close() // Wait reports any failure
	err := r.checker.Wait()
	r.checker = nil
	return gitError(err, &r.stderr)
}

// hasGit reports whether dir is the top of a repository, a work tree or a submodule.
func hasGit(dir string) bool {
	_, err := os.Lstat(dir + string(os.PathSeparator) + gitDir)
	return err == nil
}

// workTreeOf returns the nearest directory at or above dir that contains .git, or "" if there is
// none. dir must be absolute.
func workTreeOf(dir string) string {
	for ; !hasGit(dir); dir = filepath.Dir(dir) {
		if dir == filepath.Dir(dir) {
			return ""
		}
	}
	return dir
}

// InRepository reports whether the absolute path dir is in a git work tree.
func InRepository(dir string) bool { return workTreeOf(dir) != "" }

// privateGitDir returns the git directory that belongs only to the work tree at top.
func privateGitDir(top string) string {
	dir := filepath.Join(top, gitDir)
	if link, err := os.ReadFile(dir); err == nil { // a submodule or a linked work tree
		dir = strings.TrimSpace(strings.TrimPrefix(string(link), "gitdir:"))
		if !filepath.IsAbs(dir) {
			dir = filepath.Join(top, dir)
		}
	}
	return dir
}

// indexMentions searches the index of the work tree at top for a file's path, ignoring case. It is
// a fallback for when git cannot run, and can miss paths in a split or version 4 index.
func indexMentions(top, file string) bool {
	index, _ := os.ReadFile(filepath.Join(privateGitDir(top), "index")) // a new repository has no index
	name, err := filepath.Rel(top, file)
	return err == nil && bytes.Contains(bytes.ToLower(index), bytes.ToLower([]byte(filepath.ToSlash(name)+"\x00")))
}

// checkNotEmbedded returns an error if git would find a bare repository on the way from dir up to
// the top of its work tree. A job or a clone can create one from ordinary files, and its index and
// configuration would then decide which files count as tracked or ignored.
func checkNotEmbedded(dir string) (err error) {
	has := func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return err == nil
	}
	for ; !hasGit(dir); dir = filepath.Dir(dir) {
		if dir == filepath.Dir(dir) {
			return nil // outside of a work tree, git does not select the files
		}
		if has("HEAD") && (has("refs") || has("commondir")) {
			err = fmt.Errorf("%q makes git treat its directory as a separate repository, which would override your ignore rules; rename or delete that file", filepath.Join(dir, "HEAD"))
		}
	}
	return err
}
