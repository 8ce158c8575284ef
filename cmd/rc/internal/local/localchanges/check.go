package localchanges

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"rcd/internal/files/checkpoint"
	"rcd/internal/files/filename"
	"rcd/internal/files/manifest"
	"rcd/internal/files/worktree"
)

// Data is the local directory of a data volume.
type Data struct {
	Project string // the root of the checkout
	Dir     string // absolute
	// Source identifies this machine and Dir in the format of manifest.Header.Source.
	Source   string
	Manifest string // the file that lists the last upload
}

// Summary is the result of Data.Check.
type Summary struct {
	// Files counts the files and symlinks that were added, edited or deleted. Deleted counts only
	// the last kind, and Uploaded all that the manifest lists.
	Files, Deleted, Uploaded int
	// Example is the relative path of the file that changed last.
	Example string
	// Edited has the relative paths of the files whose uploaded versions a sync would overwrite.
	Edited []string
	// Added has the relative paths of the files that the last upload lacked.
	Added []string
	// Upload identifies the last upload, so that an edit that was accepted before a sync is caught
	// after it.
	Upload string
	// Differences has the IDs of each changed file. Two checks have found the same difference if
	// they share one of its IDs. The next edit changes them all.
	Differences [][]string
	// Unread has an error for each subdirectory that could not be compared.
	Unread []error
	// NoRecord means that the uploaded files are unknown, so that all local files count as added.
	NoRecord bool
}

// maxIdentifiedByContents is how many small changed files get an ID for their contents, besides the
// one for their times. The limit keeps a large addition from being read before it is reported.
const maxIdentifiedByContents = 1000

// Check compares the directory with its manifest, and calls progress for each local file. It
// ignores caches, credentials, empty directories, modes and times. It finds nothing if the directory
// has no data at all, because the user may delete it to save space.
func (d Data) Check(ctx context.Context, progress func()) (Summary, error) {
	m, err := manifest.Open(d.Manifest)
	if err == nil {
		defer m.Close()
	}
	if err == nil && m.Since == 0 {
		var found Summary
		if found, err = d.compare(ctx, m, progress); !errors.Is(err, manifest.ErrDamaged) {
			return found, err
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, manifest.ErrDamaged) {
		return Summary{}, err
	}
	return d.compare(ctx, nil, progress)
}

// compare implements Check. m is nil if the uploaded files are unknown.
func (d Data) compare(ctx context.Context, m *manifest.Reader, progress func()) (found Summary, err error) {
	c := &comparison{Data: d, manifest: m, sums: d.openSums(), progress: progress}
	defer c.sums.saveChecked()
	if err := c.run(ctx); err != nil || !c.hasData {
		return Summary{Unread: c.unread}, err
	}
	// Ignore the metadata files that a file manager creates while the user browses a dataset. Once
	// such a file has been uploaded, its changes count, because jobs can read it.
	added := slices.DeleteFunc(c.added, func(e worktree.Entry) bool { return e.Mode.IsRegular() && filename.IsDesktopMetadata(e.Path) })
	if added, err = withoutCredentials(ctx, d.Project, d.Dir, added); err != nil {
		return found, err
	}
	if c.isCredential != nil { // the name of a file behind a link need not show that it is a credential
		added = slices.DeleteFunc(added, func(e worktree.Entry) bool { return e.Target == "" && c.isCredential(filepath.Join(d.Dir, e.Path)) })
	}
	changed := slices.Concat(c.edited, added)
	found = Summary{Files: len(changed) + len(c.deleted), Deleted: len(c.deleted), Uploaded: c.uploaded, Unread: c.unread, NoRecord: m == nil}
	if info, err := os.Stat(d.Manifest); err == nil {
		found.Upload = fmt.Sprint(info.ModTime().UnixNano())
	}
	for _, e := range c.edited {
		found.Edited = append(found.Edited, e.Path)
	}
	for _, e := range added {
		found.Added = append(found.Added, e.Path)
	}
	for _, name := range c.deleted {
		found.Example = name
		found.Differences = append(found.Differences, []string{idOf(name, digest{})})
	}
	var newest int64
	for i, e := range changed {
		if e.Changed >= newest {
			found.Example, newest = e.Path, e.Changed
		}
		ids := []string{idOf(e.Path, stampOf(e.Path, versionOf(e), e.Changed))}
		if e.Mode.IsRegular() && e.Size <= checkpoint.SmallFile && i < maxIdentifiedByContents {
			if contents, err := c.sums.of(ctx, e); err == nil {
				ids = append(ids, idOf(e.Path, contents))
			}
		}
		found.Differences = append(found.Differences, ids)
	}
	return found, context.Cause(ctx)
}

// idOf returns an ID for Summary.Differences. version is zero for a deleted file.
func idOf(name string, version digest) string {
	sum := sha256.Sum256(append(version[:], name...))
	return fmt.Sprintf("%x", sum[:digestSize])
}

// withoutCredentials returns the entries that an upload would not skip.
func withoutCredentials(ctx context.Context, project, dir string, files []worktree.Entry) ([]worktree.Entry, error) {
	if len(files) == 0 {
		return nil, nil
	}
	withParents := map[string]worktree.Entry{}
	for _, e := range files {
		withParents[e.Path] = e
		for parent := path.Dir(e.Path); parent != "." && withParents[parent].Path == ""; parent = path.Dir(parent) {
			withParents[parent] = worktree.Entry{Path: parent, Mode: fs.ModeDir}
		}
	}
	var entries []worktree.Entry
	for _, name := range slices.Sorted(maps.Keys(withParents)) {
		entries = append(entries, withParents[name])
	}
	screened, err := worktree.Screen(ctx, project, dir, entries)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(files, func(e worktree.Entry) bool {
		_, allowed := slices.BinarySearch(screened.Allowed, e.Path)
		return !allowed
	}), nil
}
