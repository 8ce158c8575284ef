package worktree

import (
	"context"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"

	"rcd/internal/files/filename"
	"rcd/internal/jobenv/packagelist"
)

// These files store a project's --mirror state. No pattern can include them in an upload.
const (
	RecordDir  = ".rc"
	RecordFile = RecordDir + "/mirror"
	RecordLock = RecordFile + ".lock"
	// UnfetchedMark marks a directory whose latest contents have not been downloaded yet.
	UnfetchedMark = ".rc-unfetched"
)

// isRecord reports whether a child is rc's own state. RecordDir counts only if it contains the lock
// file or a checkout's ID, because another program may use the same directory name.
func (w *walker) isRecord(c *child) bool {
	if name := path.Base(c.Path); name != RecordDir {
		// A package list on disk is never uploaded, because only AddPackages may supply that file.
		return name == UnfetchedMark || name == packagelist.FileName
	}
	for _, mark := range []string{RecordLock, CheckoutFile} {
		if _, err := os.Lstat(filepath.Join(filepath.Dir(w.full(c.Path)), mark)); err == nil {
			return true
		}
	}
	return false
}

// TracksRecord reports whether git tracks RecordFile in dir, or RecordDir as a submodule. It ignores
// case, as some file systems do.
func TracksRecord(ctx context.Context, dir string) (bool, error) {
	dir, err := absolute(dir)
	if err != nil {
		return false, err
	}
	top := workTreeOf(dir)
	if top == "" {
		return false, nil
	}
	names, err := runGit(ctx, dir, "ls-files", "-z", "--", ":(icase)"+RecordDir)
	if err != nil { // git is not installed, or refuses another user's repository
		isSubmodule := hasGit(filepath.Join(dir, RecordDir))
		return isSubmodule || indexMentions(top, filepath.Join(dir, RecordFile)), context.Cause(ctx)
	}
	for name := range strings.SplitSeq(names, "\x00") {
		if strings.EqualFold(name, RecordFile) || strings.EqualFold(name, RecordDir) {
			return true, nil
		}
	}
	return false, context.Cause(ctx)
}

// mirrors reports whether --mirror uploads c even though Git ignores it. That applies to generated
// files and empty top-level directories.
func (w *walker) mirrors(c *child) bool {
	name := w.relative(c.Path)
	if w.outputs == nil || c.isGit {
		return false
	}
	if w.outputs[name] {
		return true
	}
	isTopLevelDir := c.isDir && !strings.Contains(name, "/")
	return isTopLevelDir && isEmpty(w.full(c.Path))
}

// isEmpty reports whether a directory is empty, apart from desktop metadata such as .DS_Store.
func isEmpty(name string) bool {
	dir, err := openDir(name)
	if err != nil {
		return false
	}
	defer func() { _ = dir.Close() }() // read-only, so no data can be lost
	for {
		next, err := dir.Readdirnames(1)
		if err != nil || !filename.IsDesktopMetadata(next[0]) {
			return errors.Is(err, io.EOF)
		}
	}
}

// Excludes reports whether a path is excluded by .rcignore or lies in a volume. It need not exist.
func (t *Tree) Excludes(name string, isDir bool) bool {
	if t.InVolume(name) {
		return true
	}
	dir := path.Dir(name)
	for dir != "." && t.rcignores[dir] == nil {
		dir = path.Dir(dir)
	}
	for ; name != "."; name, isDir = path.Dir(name), true {
		if v := t.rcignores[dir].match(join(t.prefix, name), isDir); v != unmatched {
			return v == removed
		}
	}
	return false
}

// Pattern returns an escaped ignore pattern that matches name, anchored at the root of the tree.
func Pattern(name string) string {
	line := "/" + strings.NewReplacer(`\`, `\\`, "*", "[*]", "{", `\{`, "?", `\?`, "[", `\[`, " #", ` \#`, "\n", "?").Replace(name)
	if short, cut := strings.CutSuffix(line, " "); cut {
		return short + `\ `
	}
	return line
}
