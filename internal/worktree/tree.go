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

	"rcd/internal/textfile"
)

// maxNotes limits the notes about one tree.
const maxNotes = 10

// Entry is a regular file, a directory or a link.
type Entry struct {
	Path   string      // below the tree, with slashes
	Mode   fs.FileMode // type and permissions
	Target string      // of a link, with slashes
	Stamp              // of a file; a directory has only Modified

	Tracked, Ignored bool // by git
	// Mirrored: only ListWith or AddGit has added the entry.
	Mirrored bool
	// NotBefore is the time that the copy of a file gets if Modified is earlier. The caller can set it.
	NotBefore int64

	data string // of a file that is not on the disk
}

// LinkNote returns the line in Tree.Notes for a link whose target is not sent.
func (e *Entry) LinkNote() string {
	return fmt.Sprintf("%q is a link to %q, which is not copied", e.Path, e.Target)
}

// Stamp is what the file system reports about the content of a file. Each edit changes it, except within the
// precision of the times.
type Stamp struct {
	Size int64
	// Modified and Changed are the mtime and the ctime in Unix nanoseconds. Windows has only the first for both.
	Modified, Changed int64
	Inode             uint64 // 0 on Windows
}

// Tree is the result of List.
type Tree struct {
	Dir     string  // absolute, without links
	Entries []Entry // each directory is followed by its contents, sorted by name
	// Files and Bytes are the number and the size of the regular files.
	Files, Bytes int64
	// Ignored counts what patterns have left out. A directory counts once.
	Ignored int64
	Left    []string // their paths
	Private []string // the paths of the credentials and the .git directories that are left out
	Volumes []string // the mount points, which are neither read nor counted as ignored
	// Commit is the HEAD of the repository, or "" if git has none for Dir.
	Commit string
	// At is the end of the listing.
	At time.Time
	// Notes are messages for the user, for example that the tree is empty.
	Notes []string
	// Unread has an error for each file or directory that could not be listed.
	Unread []*ReadError
	// CacheDir enables ReadCache and WriteCache, which speed up AddGit. The caller can set it.
	CacheDir string

	places    *places
	prefix    string               // the path of Dir in its repository
	rcignores map[string]*patterns // for the top, and each directory with such a file
	untracked bool                 // a file is sent that git would add
	edited    bool                 // AddGit found that a file to send differs from the commit
	removed   map[string]bool      // the tracked files and directories that .rcignore removes
	withheld  map[secrecy][]string // the credentials that are left out
	settings  []string             // the files that are sent although they may contain secrets
}

// ReadError is a file or directory of a tree that cannot be read.
type ReadError struct {
	Path string // below the tree
	Err  error
}

func (e *ReadError) Error() string {
	if _, ok := errors.AsType[*textfile.Error](e.Err); ok { // it has the next step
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

// List returns the files to send from dir, which can be a link to a directory. What it cannot read below dir is
// in Tree.Unread, and no error. It opens only the files with patterns.
func List(ctx context.Context, dir string) (*Tree, error) { return ListWith(ctx, dir, nil) }

// ListWith is List for --mirror, unless outputs is nil. It adds the ignored entries whose paths are in outputs, and
// the empty directories at the top. .rcignore and the rules for credentials apply to them.
func ListWith(ctx context.Context, dir string, outputs map[string]bool) (*Tree, error) {
	return ListExcept(ctx, dir, outputs, nil)
}

// ListExcept is ListWith for a project with volumes at these clean, relative paths.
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
	t.Notes = append(t.Notes, t.credentialNotes()...)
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

// omitEmptyVenv drops a .venv that ignores its own contents, as those of uv and Python 3.13 do. The
// empty directory would take the place of the job's environment.
func (t *Tree) omitEmptyVenv() {
	const venv = ".venv"
	if _, err := os.Stat(t.full(venv + "/pyvenv.cfg")); err != nil {
		return
	}
	if !slices.ContainsFunc(t.Entries, func(e Entry) bool { return strings.HasPrefix(e.Path, venv+"/") }) {
		t.Entries = slices.DeleteFunc(t.Entries, func(e Entry) bool { return e.Path == venv && e.Mode.IsDir() })
	}
}

// absolute returns the absolute path of an existing file, without links.
func absolute(name string) (string, error) {
	// Links come first, because Abs would shorten "link/.." to ".".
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

// breaks reports whether a link leaves the tree, or leads to a file that is left out.
func (t *Tree) breaks(link *Entry) bool {
	if path.IsAbs(link.Target) || filepath.IsAbs(link.Target) || !filepath.IsLocal(path.Join(path.Dir(link.Path), link.Target)) {
		return true
	}
	if t.InVolume(path.Join(path.Dir(link.Path), link.Target)) {
		return false
	}
	target, err := filepath.EvalSymlinks(t.full(link.Path))
	if err != nil {
		return false // the job may create it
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

// Modified reports whether the files differ from Commit: one is edited, deleted or new. What git ignores and what
// .rcignore removes does not count. It is false without a commit, and true if git fails. It can take as long as
// git status.
func (t *Tree) Modified(ctx context.Context) bool {
	if t.Commit == "" || t.untracked || t.edited {
		return t.Commit != ""
	}
	// The status has paths from the root of the repository, whatever the directory.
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
