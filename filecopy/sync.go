package filecopy

import (
	"context"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"rcd/internal/files/worktree"
)

// walkWorktree adds the project files that the Sync option selects to the list. It calls working
// periodically as a keepalive.
func (s *source) walkWorktree(ctx context.Context, working func() error) error {
	o := s.origins[0]
	if !o.info.IsDir() {
		return nil
	}
	tree, err := listWorktree(ctx, o.path, s.mountPoints, working)
	if err != nil {
		return err
	}
	s.ignored = int(tree.Ignored)
	for _, line := range tree.Notes {
		s.note(line)
	}
	for _, dir := range tree.Environments {
		s.note(fmt.Sprintf("skipped %q: a Python environment; to copy it, include it in .rcignore", dir))
	}
	for _, unread := range tree.Unread {
		_ = s.skip(unread.Path, unread.Err) // it only counts and reports
	}
	for _, f := range tree.Entries {
		if slices.ContainsFunc(strings.Split(f.Path, "/"), isPart) {
			continue
		}
		e := entry{Path: []byte(f.Path), Type: typeFile, Mode: uint32(f.Mode.Perm()), Size: f.Size, Modified: f.Modified, origin: o}
		switch f.Mode.Type() {
		case fs.ModeDir:
			e.Type = typeDir
		case fs.ModeSymlink:
			e.Type, e.Target = typeLink, []byte(f.Target)
		}
		s.add(e)
	}
	return nil
}

// listWorktree lists the project in dir. Meanwhile, it calls working periodically so that the peer
// does not mistake a slow disk for a lost connection.
func listWorktree(ctx context.Context, dir string, mountPoints []string, working func() error) (tree *worktree.Tree, err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	done := make(chan struct{})
	go func() {
		defer close(done)
		tree, err = worktree.ListExcept(ctx, dir, nil, mountPoints)
	}()
	for {
		select {
		case <-done:
			return tree, err
		case <-time.After(100 * time.Millisecond):
			if err := working(); err != nil {
				fail(err)
			}
		}
	}
}
