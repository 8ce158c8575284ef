package localchanges

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"rcd/internal/files/manifest"
	"rcd/internal/files/pathorder"
	"rcd/internal/files/worktree"
)

// comparison reads a manifest and walks a directory in the same order.
type comparison struct {
	Data
	manifest *manifest.Reader // nil if the uploaded files are unknown
	sums     *sums
	progress func()

	record     *manifest.Record // the first one that the walk has not passed; nil after the last
	skippedDir string           // the last directory that had a cacheTag or was out of reach, with a final slash

	// The results cover only files and symlinks. Credentials are never uploaded, so they appear in
	// added.
	added, edited []worktree.Entry
	deleted       []string
	unread        []error
	uploaded      int
	hasData       bool // the directory has more than caches and placeholders

	isCredential func(string) bool // nil until the walk finds a symlink whose target was uploaded
}

func (c *comparison) run(ctx context.Context) error {
	if err := c.advance(); err != nil {
		return err
	}
	skip := func(dir string, err error) { c.skippedDir, c.unread = dir+"/", append(c.unread, err) }
	if err := walk(ctx, c.Dir, "", skip, func(e *worktree.Entry) error { return c.visit(ctx, e) }); err != nil {
		return err
	}
	return c.skipTo(nil)
}

func (c *comparison) advance() (err error) {
	if c.manifest == nil {
		return nil
	}
	c.record, err = c.manifest.Next()
	if c.record != nil && c.record.Local.Kind != manifest.Dir {
		c.uploaded++
	}
	return err
}

// skipTo counts the records before name as deleted, or all remaining records if name is nil.
func (c *comparison) skipTo(name []byte) error {
	for c.record != nil && (name == nil || pathorder.Compare(c.record.Name, name) < 0) {
		missing := string(c.record.Name)
		isSkipped := c.skippedDir != "" && strings.HasPrefix(missing, c.skippedDir)
		if c.record.Local.Kind != manifest.Dir && !isSkipped && !IsCache(missing) {
			c.deleted = append(c.deleted, missing)
		}
		if err := c.advance(); err != nil {
			return err
		}
	}
	return nil
}

func (c *comparison) visit(ctx context.Context, e *worktree.Entry) error {
	if err := c.skipTo([]byte(e.Path)); err != nil {
		return err
	}
	// Each early return leaves the record of e to skipTo, which ignores directories and caches.
	if IsCache(e.Path) {
		return fs.SkipDir
	}
	isNew := c.record == nil || string(c.record.Name) != e.Path
	if e.Target != "" && !isNew && c.record.Local.Kind != manifest.Link {
		if c.isCredential == nil {
			c.isCredential = worktree.CredentialFilter()
		}
		switch _, err := StatTarget(c.Dir, e.Path, c.isCredential); {
		case errors.Is(err, ErrNoTarget): // its disk may be unmounted, or emptied to save space
			c.skippedDir = e.Path + "/"
			return c.advance()
		case err == nil:
			follow(c.Dir, e)
		}
	}
	if e.Mode.IsDir() {
		if _, err := os.Lstat(filepath.Join(c.Dir, e.Path, cacheTag)); err != nil {
			return nil
		}
		c.skippedDir = e.Path + "/"
		return fs.SkipDir
	}
	c.progress()
	if isNew && c.manifest != nil && cacheWord().MatchString(e.Path) {
		return nil
	}
	c.hasData = c.hasData || !worktree.IsPlaceholder(e.Path)
	if isNew {
		c.added = append(c.added, *e)
		return nil
	}
	if !c.isUploaded(ctx, *e) {
		c.edited = append(c.edited, *e)
	}
	return c.advance()
}

// isUploaded reports whether e has the contents that c.record describes. In doubt, it is false.
func (c *comparison) isUploaded(ctx context.Context, e worktree.Entry) bool {
	was, is := c.record.Local, versionOf(e)
	if was.Kind != manifest.File || is.Kind != manifest.File || was.Size != is.Size {
		return was.Equal(is)
	}
	if was.Equal(is) && c.record.Changed == e.Changed {
		return true
	}
	// The file was rewritten, or only touched, copied or given another mode.
	uploaded, known := c.sums.lookup(stampOf(e.Path, was, c.record.Changed))
	if !known {
		hasComparableCtime := c.Source == c.manifest.Source && c.record.Changed != 0
		return was.Equal(is) && !hasComparableCtime
	}
	current, err := c.sums.of(ctx, e)
	return err == nil && current == uploaded
}

func versionOf(e worktree.Entry) manifest.Version {
	if e.Mode.Type() == fs.ModeSymlink {
		return manifest.Version{Kind: manifest.Link, Target: []byte(e.Target)}
	}
	return manifest.Version{Kind: manifest.File, Size: e.Size, Modified: e.Modified}
}
