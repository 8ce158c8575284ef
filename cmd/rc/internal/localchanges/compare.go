package localchanges

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/manifest"
	"rcd/internal/pathorder"
	"rcd/internal/worktree"
)

// change is a difference between a local directory and a manifest.
type change struct {
	// Entry is the local entry. For a deleted entry, only Path is set, plus fs.ModeDir if it was a
	// directory.
	worktree.Entry
	// added means that the path is not in the manifest. Credential files are never uploaded, so
	// they also appear as added, and the caller must filter them out.
	added bool
}

// compare calls report for each difference between dir and a manifest. source identifies this
// machine and dir in the format of manifest.Header.Source. If compare returns an error, for example
// because ctx has ended, it may have missed some changes.
func compare(ctx context.Context, r *manifest.Reader, dir, source string, report func(change)) error {
	if r.Since != 0 {
		return reportNewer(ctx, dir, r.Since, report)
	}
	record, err := r.Next()
	if err != nil {
		return err
	}
	// skipTo reports the manifest's records before name as deleted. If name is nil, it reports all
	// remaining records.
	skipTo := func(name []byte) (err error) {
		for err == nil && record != nil && (name == nil || pathorder.Compare(record.Name, name) < 0) {
			deleted := change{Entry: worktree.Entry{Path: string(record.Name)}}
			if record.Local.Kind == manifest.Dir {
				deleted.Mode = fs.ModeDir
			}
			report(deleted)
			if record, err = r.Next(); err == nil {
				err = context.Cause(ctx)
			}
		}
		return err
	}
	err = walk(ctx, dir, "", func(e worktree.Entry) (err error) {
		if err := skipTo([]byte(e.Path)); err != nil {
			return err
		}
		if record == nil || string(record.Name) != e.Path {
			report(change{Entry: e, added: true})
			return nil
		}
		rewritten := source == r.Source && record.Changed != 0 && record.Changed != e.Changed
		if rewritten || !record.Local.Equal(versionOf(e)) {
			report(change{Entry: e})
		}
		record, err = r.Next()
		return err
	})
	if err != nil {
		return err
	}
	return skipTo(nil)
}

// reportNewer reports the entries that were modified after since, in Unix nanoseconds. A deletion
// appears as a change to the parent directory.
func reportNewer(ctx context.Context, dir string, since int64, report func(change)) error {
	err := walk(ctx, dir, "", func(e worktree.Entry) error {
		modified := e.Changed
		if e.Mode.IsDir() {
			modified = e.Modified
		}
		if modified > since {
			report(change{Entry: e})
		}
		return nil
	})
	if info, statErr := os.Stat(dir); statErr == nil && info.ModTime().UnixNano() > since {
		report(change{Entry: worktree.Entry{Path: ".", Mode: fs.ModeDir}})
	}
	return err
}

// ChangeTimes returns the ctime of each regular file below dir by relative path, for
// manifest.Record.Changed.
func ChangeTimes(ctx context.Context, dir string) (map[string]int64, error) {
	times := map[string]int64{}
	return times, walk(ctx, dir, "", func(e worktree.Entry) error {
		if e.Mode.IsRegular() {
			times[e.Path] = e.Changed
		}
		return nil
	})
}

func versionOf(e worktree.Entry) manifest.Version {
	switch e.Mode.Type() {
	case fs.ModeDir:
		return manifest.Version{Kind: manifest.Dir}
	case fs.ModeSymlink:
		return manifest.Version{Kind: manifest.Link, Target: []byte(e.Target)}
	}
	return manifest.Version{Kind: manifest.File, Size: e.Size, Modified: e.Modified}
}

// walk visits the entries that an upload would list, in manifest order. It starts at below, a
// subdirectory of top.
func walk(ctx context.Context, top, below string, visit func(worktree.Entry) error) error {
	dir, err := os.Open(filepath.Join(top, below))
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // a close error does not matter after reading
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return err
	}
	slices.Sort(names)
	for _, name := range names {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		e := worktree.Entry{Path: path.Join(below, name)}
		isPartialCopy := strings.HasPrefix(name, ".") && strings.HasSuffix(name, ".rc-part")
		if isPartialCopy || e.Path == worktree.UnfetchedMark {
			continue
		}
		e.Mode, e.Stamp, err = worktree.LstatAt(dir, name)
		if err == nil && e.Mode.Type() == fs.ModeSymlink {
			e.Target, err = os.Readlink(filepath.Join(top, e.Path))
			e.Target = filepath.ToSlash(e.Target)
		}
		if errors.Is(err, fs.ErrNotExist) || e.Mode.Type() == fs.ModeIrregular {
			continue
		}
		if err == nil {
			err = visit(e)
		}
		if err == nil && e.Mode.IsDir() {
			err = walk(ctx, top, e.Path, visit)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
