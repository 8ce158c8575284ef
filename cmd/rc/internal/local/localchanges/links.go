package localchanges

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/files/manifest"
)

// This file has the rules for following a symlink, on which a sync and the check must agree.

var (
	// ErrNoTarget means that a link's target is missing or an empty directory, as when its disk is
	// not mounted.
	ErrNoTarget = errors.New("its target is missing or empty")
	errNotData  = errors.New("it leads to credentials, a special file or a loop")
)

// StatTarget describes the target of the symlink at the relative path link below top. The error
// says why the target cannot be uploaded. isCredential is a worktree.CredentialFilter.
func StatTarget(top, link string, isCredential func(string) bool) (fs.FileInfo, error) {
	local := filepath.Join(top, link)
	info, err := os.Stat(local)
	switch {
	case err != nil:
		return nil, ErrNoTarget
	case isCredential(local), !info.IsDir() && !info.Mode().IsRegular():
		return nil, errNotData
	case !info.IsDir():
		return info, nil
	}
	target, _ := filepath.EvalSymlinks(local) // Stat has resolved it, and the directories above it
	for above := link; above != "."; {
		above = path.Dir(above)
		if dir, _ := filepath.EvalSymlinks(filepath.Join(top, above)); localpath.Within(dir, target) {
			return nil, errNotData
		}
	}
	if dir, err := os.Open(target); err == nil { // the caller's listing reports other errors
		defer func() { _ = dir.Close() }() // it was only read
		if _, err := dir.Readdirnames(1); errors.Is(err, io.EOF) {
			return nil, ErrNoTarget
		}
	}
	return info, nil
}

// CopiedPaths returns the paths that a local manifest lists as files or directories. A symlink at
// such a path is followed. It omits whatever it cannot read.
func CopiedPaths(file string) map[string]bool {
	m, err := manifest.Open(file)
	if err != nil {
		return nil
	}
	defer m.Close()
	copied := map[string]bool{}
	for r, _ := m.Next(); r != nil; r, _ = m.Next() {
		copied[string(r.Name)] = r.Local.Kind != manifest.Link
	}
	return copied
}
