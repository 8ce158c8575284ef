package fetch

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/internal/files/bundle/resultfs"
	"rcd/internal/files/worktree"
)

// destination is the local directory of a fetch.
type destination struct {
	*staging.Target
	root *os.Root // opened with an absolute path
	// submitted is the submission time on the local clock, or zero if the job was submitted from
	// another machine.
	submitted time.Time
	sent      func() *resultfs.Results // returns the job's uploaded files, or nil if unavailable
	ledger    *ledger.Ledger

	tree        func() (*worktree.Tree, error) // worktree.List, cached
	ruleSources func() ([]fs.FileInfo, error)  // Tree.RuleSources, cached
	isLogin     func(absolute string) bool     // see worktree.LoginMatcher
}

// newDestination returns a destination for root. The caller fills in Submit, submitted and sent.
func newDestination(ctx context.Context, root *os.Root, l *ledger.Ledger, mountPoints ...string) *destination {
	d := &destination{Target: staging.NewTarget(root), root: root, ledger: l}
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

func stampsOf(r *result, local fs.FileInfo) string {
	return fmt.Sprint(r.Bytes, r.Modified.UnixNano(), r.Mode, local.ModTime().UnixNano(), local.Mode())
}

// sameUse reports whether two modes agree on the owner's execute bit, which may be all that a job
// changed. It is always true on Windows.
func sameUse(local, result fs.FileMode) bool {
	return filepath.Separator != '/' || local&0o100 == result&0o100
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

// finishDirectory applies the job's permissions to a directory that this fetch created. It takes
// the modification time from the newest entry, so that ls -t orders checkpoints as the job wrote
// them.
func (d *destination) finishDirectory(r *result) {
	local := r.at
	info, err := d.root.Lstat(local)
	if err != nil || !d.Created[local] {
		return
	}
	// Keep the directory writable for later fetches.
	_ = d.root.Chmod(local, info.Mode()&fs.ModeSetgid|r.Mode.Perm()|0o700)
	dir, err := d.root.Open(local)
	if err != nil {
		return
	}
	defer func() { _ = dir.Close() }()
	entries, _ := dir.Readdir(-1)
	var newest time.Time
	for _, e := range entries {
		if e.ModTime().After(newest) {
			newest = e.ModTime()
		}
	}
	_ = d.root.Chtimes(local, time.Time{}, newest) // the zero time changes nothing
}
