package worktree

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/internal/text/textfile"
)

// maxNotes limits the number of per-file warnings for a tree.
const maxNotes = 10

// Entry is a regular file, a directory or a link.
type Entry struct {
	Path   string      // slash-separated, relative to the tree
	Mode   fs.FileMode // type and permissions
	Target string      // slash-separated symlink target
	Stamp              // for a directory, only Modified is set

	Tracked, Ignored bool // according to Git
	// Mirrored means that the entry is included only because of --mirror, by ListWith or AddGit.
	Mirrored bool
	// NotBefore is a lower bound for the uploaded file's mtime. The caller may set it.
	NotBefore int64

	data string // contents of a file that AddGit or AddPackages generated in memory
}

// LinkNote returns the line in Tree.Notes for a link whose target is not sent.
func (e *Entry) LinkNote() string {
	return fmt.Sprintf("%q is a link to %q, which is not copied", e.Path, e.Target)
}

// Stamp is the metadata used to detect changes to a file. Every edit changes it, subject to the
// file system's timestamp resolution.
type Stamp struct {
	Size int64
	// Modified and Changed are the mtime and ctime in Unix nanoseconds. On Windows, both are the
	// mtime.
	Modified, Changed int64
	Inode             uint64 // 0 on Windows
}

// Tree describes the files selected for upload from a directory.
type Tree struct {
	Dir     string  // absolute, with symlinks resolved
	Entries []Entry // each directory is followed by its contents, sorted by name
	// Files and Bytes are the number and the size of the regular files.
	Files, Bytes int64
	// Ignored counts the paths that ignore rules exclude. A directory counts once.
	Ignored int64
	Left    []string // the ignored paths
	Private []string // excluded credentials and .git directories
	Volumes []string // the mount points, which are neither read nor counted as ignored
	// Environments are the Python environments that are left out although no rule ignores them,
	// sorted. They count as ignored.
	Environments []string
	// Commit is the repository's HEAD, or "" if there is no repository or commit.
	Commit string
	// At is when the listing finished.
	At time.Time
	// Notes are messages for the user, for example that the tree is empty.
	Notes []string
	// Unread has an error for each file or directory that could not be listed.
	Unread []*ReadError
	// CacheDir enables ReadCache and WriteCache, which speed up AddGit. The caller can set it.
	CacheDir string

	places    *places
	prefix    string               // the path of Dir in its repository
	rcignores map[string]*patterns // rules for the root and each directory with a .rcignore
	untracked bool                 // the tree includes an untracked file that Git does not ignore
	edited    bool                 // AddGit found that a file to send differs from the commit
	removed   map[string]bool      // the tracked files and directories that .rcignore removes
	withheld  map[secrecy][]string // the credentials that are left out
	settings  []string             // the files that are sent although they may contain secrets
}

// ReadError is a file or directory of a tree that cannot be read.
type ReadError struct {
	Path string // relative to the tree
	Err  error
}

func (e *ReadError) Error() string {
	if errors.As(e.Err, new(*textfile.Error)) || errors.As(e.Err, new(textfile.SizeError)) { // these suggest a fix
		return fmt.Sprintf("cannot read %q: %v", e.Path, e.Err)
	}
	return fmt.Sprintf("cannot read %q: %v; make it readable, or exclude it in .rcignore", e.Path, e.Err)
}

func (e *ReadError) Unwrap() error { return e.Err }

func readError(name string, err error) *ReadError {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		err = p.Err
	}
	return &ReadError{name, err}
}

// List returns the files to upload from dir, which may be a symlink to a directory. Unreadable
// entries other than ignore files are reported in Tree.Unread rather than as an error.
// It reads ignore files, but not the contents of other project files.
func List(ctx context.Context, dir string) (*Tree, error) { return ListWith(ctx, dir, nil) }

// ListWith is like List, but if outputs is not nil, it also includes the ignored paths in outputs
// and empty top-level directories, as --mirror requires. .rcignore and the credential rules still
// apply.
func ListWith(ctx context.Context, dir string, outputs map[string]bool) (*Tree, error) {
	return ListExcept(ctx, dir, outputs, nil)
}

// ListExcept is like ListWith, but skips the mount points in volumes, which must be clean, relative
// paths.
func ListExcept(ctx context.Context, dir string, outputs map[string]bool, volumes []string) (*Tree, error) {
	full, err := resolve(dir)
	if err != nil {
		return nil, fmt.Errorf("cannot list the files of %q: %w", dir, readError(dir, err).Err)
	}
	t := &Tree{Dir: full, Volumes: volumes, removed: map[string]bool{}, withheld: map[secrecy][]string{}, rcignores: map[string]*patterns{}}
	if err := walk(ctx, t, outputs); err != nil {
		return nil, fmt.Errorf("cannot list the files of %q: %w", dir, err)
	}
	t.omitEmptyVenv()
	t.At = time.Now()
	slices.SortFunc(t.Unread, func(a, b *ReadError) int { return strings.Compare(a.Path, b.Path) })
	t.Unread = slices.CompactFunc(t.Unread, func(a, b *ReadError) bool { return a.Path == b.Path })
	slices.Sort(t.Notes)
	slices.Sort(t.Environments)
	for i := range t.Entries {
		switch e := &t.Entries[i]; {
		case e.Mode.IsRegular():
			t.Files++
			t.Bytes += e.Size
		case e.Target != "" && !outputs[e.Path] && t.breaks(e):
			t.Notes = append(t.Notes, e.LinkNote())
		}
	}
	if more := len(t.Notes) - maxNotes; more > 1 {
		t.Notes = append(t.Notes[:maxNotes], fmt.Sprintf("%d more file warnings omitted", more))
	}
	t.Notes = append(t.Notes, t.credentialNotes(".rcignore")...)
	switch {
	case t.Files > 0:
	case len(t.withheld) > 0:
		t.Notes = append(t.Notes, fmt.Sprintf("nothing to sync: all files in %q are credentials or ignored", dir))
	case t.Ignored > 0:
		t.Notes = append(t.Notes, fmt.Sprintf("nothing to sync: all files in %q are ignored; include files with !NAME in .rcignore", dir))
	default:
		t.Notes = append(t.Notes, fmt.Sprintf("nothing to sync: %q contains no files", dir))
	}
	return t, nil
}

// omitEmptyVenv drops a .venv whose contents are all ignored, as when uv or Python 3.13 created it.
// The empty directory would take the place of the job's environment.
func (t *Tree) omitEmptyVenv() {
	const venv = ".venv"
	if _, err := os.Stat(t.full(venv + "/pyvenv.cfg")); err != nil {
		return
	}
	if !slices.ContainsFunc(t.Entries, func(e Entry) bool { return strings.HasPrefix(e.Path, venv+"/") }) {
		t.Entries = slices.DeleteFunc(t.Entries, func(e Entry) bool { return e.Path == venv && e.Mode.IsDir() })
	}
}

// absolute returns the absolute path of an existing file, with symlinks resolved.
func absolute(name string) (string, error) {
	// Resolve symlinks first, because Abs would shorten "link/.." to ".".
	full, err := filepath.EvalSymlinks(name)
	if err == nil && !filepath.IsAbs(full) {
		var here string
		if here, err = os.Getwd(); err == nil {
			here, err = filepath.EvalSymlinks(here)
		}
		if rooted := filepath.VolumeName(full) != "" || os.IsPathSeparator(full[0]); err == nil && rooted {
			full, err = filepath.Abs(full) // \dir or C:dir on Windows
		} else {
			full = filepath.Join(here, full)
		}
	}
	return full, err
}

func resolve(dir string) (string, error) {
	full, err := absolute(dir)
	if err != nil {
		return "", err
	}
	if info, err := os.Stat(full); err == nil && !info.IsDir() {
		return "", errors.New("not a directory")
	}
	return full, nil
}

// breaks reports whether a symlink points outside the tree or to an excluded file.
func (t *Tree) breaks(link *Entry) bool {
	if path.IsAbs(link.Target) || filepath.IsAbs(link.Target) || !filepath.IsLocal(path.Join(path.Dir(link.Path), link.Target)) {
		return true
	}
	if t.InVolume(path.Join(path.Dir(link.Path), link.Target)) {
		return false
	}
	target, err := filepath.EvalSymlinks(t.full(link.Path))
	if err != nil {
		return false // the job may create the target
	}
	name, err := filepath.Rel(t.Dir, target)
	if err != nil || name == "." {
		return err != nil
	}
	_, found := slices.BinarySearchFunc(t.Entries, strings.Split(filepath.ToSlash(name), "/"), func(e Entry, want []string) int {
		return slices.Compare(strings.Split(e.Path, "/"), want)
	})
	return !found
}

func (t *Tree) full(name string) string { return filepath.Join(t.Dir, filepath.FromSlash(name)) }

// Modified reports whether any file was edited, deleted or added since Commit, apart from files
// that Git ignores or .rcignore excludes. It returns false without a commit, and true if git fails.
// It can take as long as git status.
func (t *Tree) Modified(ctx context.Context) bool {
	if t.Commit == "" || t.untracked || t.edited {
		return t.Commit != ""
	}
	// git status --porcelain prints paths relative to the repository root.
	prefix, err := runGit(ctx, t.Dir, "rev-parse", "--show-prefix")
	if err != nil {
		return true
	}
	status, err := runGit(ctx, t.Dir, "status", "--porcelain", "-z", "--no-renames", "--untracked-files=no", "--ignore-submodules=untracked", "--", ".")
	for line := range strings.SplitSeq(status, "\x00") {
		const columns = len("XY ")
		if len(line) > columns && !t.isRemoved(strings.TrimPrefix(line[columns:], strings.TrimSuffix(prefix, "\n"))) {
			return true
		}
	}
	return err != nil
}

func (t *Tree) isRemoved(name string) bool {
	for ; name != "." && name != "/"; name = path.Dir(name) {
		if t.removed[name] || t.InVolume(name) {
			return true
		}
	}
	return false
}

// ReadAt fills buf from a file of the tree, and returns the stamp of the file afterwards. The error is a *ReadError.
// It matches fs.ErrNotExist if the file is gone, too short or no longer a regular file. It is safe for concurrent use.
func (t *Tree) ReadAt(e *Entry, buf []byte, offset int64) (Stamp, error) {
	if e.data != "" {
		copy(buf, e.data[offset:])
		return e.Stamp, nil
	}
	stamp, err := readAt(t.full(e.Path), buf, offset)
	if err != nil {
		return Stamp{}, readError(e.Path, err)
	}
	return stamp, nil
}
