package fetch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/bundle/resultfs"
	"rcd/internal/files/worktree"
)

// destination is the local directory of a fetch.
type destination struct {
	root *os.Root // opened with an absolute path
	// submit identifies the job or array across clusters. submitted is the submission time on the
	// local clock, or zero if the job was submitted from another machine.
	submit    string
	submitted time.Time
	sent      func() *resultfs.Results // returns the job's uploaded files, or nil if unavailable
	ledger    *ledger

	tree        func() (*worktree.Tree, error) // worktree.List, cached
	ruleSources func() ([]fs.FileInfo, error)  // Tree.RuleSources, cached
	isLogin     func(absolute string) bool     // see worktree.LoginMatcher

	dirs    map[string]bool     // local paths that are known to be real directories
	created map[string]bool     // the directories that this fetch created
	read    map[string]readFile // hash cache, by local path
}

// newDestination returns a destination for root. The caller fills in submit, submitted and sent.
func newDestination(ctx context.Context, root *os.Root, ledger *ledger, mountPoints ...string) *destination {
	d := &destination{root: root, ledger: ledger, dirs: map[string]bool{}, created: map[string]bool{}, read: map[string]readFile{}}
	ctx = context.WithoutCancel(ctx) // a canceled listing would leave a folder half replaced
	d.tree = sync.OnceValues(func() (*worktree.Tree, error) { return worktree.ListExcept(ctx, root.Name(), nil, mountPoints) })
	d.ruleSources = sync.OnceValues(func() ([]fs.FileInfo, error) {
		tree, err := d.tree()
		if err != nil {
			return nil, err
		}
		return tree.RuleSources(ctx)
	})
	d.isLogin = worktree.LoginMatcher()
	return d
}

func (d *destination) exists(local string) bool {
	_, err := d.root.Lstat(local)
	return err == nil
}

// isMissing reports whether local is known not to exist. Unlike !exists, it returns false after an
// I/O error, so use it where a wrong answer would delete or overwrite a file.
func (d *destination) isMissing(local string) bool {
	_, err := d.root.Lstat(local)
	return meansMissing(err)
}

// meansMissing reports whether an error proves that a path does not exist.
func meansMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// obstacleTo returns the outermost link or file among dir and its parents, or "" if there is none.
func (d *destination) obstacleTo(dir string) (found string) {
	for name := dir; name != path.Dir(name); name = path.Dir(name) {
		if info, err := d.root.Lstat(name); err == nil && !info.IsDir() {
			found = name
		}
	}
	return found
}

func stampsOf(r *result, local fs.FileInfo) string {
	return fmt.Sprint(r.Bytes, r.Modified.UnixNano(), r.Mode, local.ModTime().UnixNano(), local.Mode())
}

func (d *destination) absolute(local string) string {
	return filepath.Join(d.root.Name(), filepath.FromSlash(local))
}

// sameUse reports whether two modes agree on the owner's execute bit, which may be all that a job
// changed. It is always true on Windows.
func sameUse(local, result fs.FileMode) bool {
	return filepath.Separator != '/' || local&0o100 == result&0o100
}

// readFile is a cache entry for contentsOf.
type readFile struct {
	info     fs.FileInfo
	contents string
}

func unchanged(before, now fs.FileInfo) bool {
	return os.SameFile(before, now) && before.Size() == now.Size() && before.ModTime().Equal(now.ModTime())
}

// contentsOf calls mirror.ContentsOf, and caches the hash of a large file until the file changes.
func (d *destination) contentsOf(name string) (string, error) {
	info, err := d.root.Lstat(name)
	if err != nil {
		return "", err
	}
	if last, known := d.read[name]; known && unchanged(last.info, info) {
		return last.contents, nil
	}
	contents, err := mirror.ContentsOf(d.root, name, math.MaxInt64)
	if err == nil && info.Size() > smallFile {
		d.read[name] = readFile{info, contents}
	}
	return contents, err
}

// matchesUpload reports whether a local file or link equals the one in the job's upload.
func (d *destination) matchesUpload(name string) bool {
	sent := d.sent()
	info, err := d.root.Lstat(name)
	if sent == nil || err != nil {
		return false
	}
	if !info.Mode().IsRegular() {
		then, errThen := sent.ReadLink(name)
		now, errNow := d.root.Readlink(name)
		return errThen == nil && errNow == nil && then == filepath.ToSlash(now)
	}
	f, err := d.root.Open(name)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	equal, _ := sent.Equal(name, f, info.Size()) // an error counts as a mismatch
	return equal
}
