package filecopy

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// isOutside reports whether e is a symlink that points outside the copied tree and is not known to
// be broken.
func (e *entry) isOutside() bool {
	return e.Type == typeLink && e.Link != linkBroken && LeadsOut(string(e.Path), string(e.Target))
}

// checkLinks counts the symlinks that resolve at the source but are broken at the destination. It
// must run after all files are in place.
func (r *receiver) checkLinks(d *done) {
	for i := range r.list {
		e := &r.list[i]
		if e.Link != linkWorks && !e.isOutside() {
			continue
		}
		name := filepath.Join(r.target.path, filepath.FromSlash(string(e.Path)))
		if _, err := os.Stat(name); err == nil {
			continue
		}
		if _, err := os.Readlink(name); err != nil {
			continue // the link itself is missing, which was already reported
		}
		if d.Broken++; d.Broken == 1 {
			d.Example = i
		}
	}
}

// countLinks fills in the result's symlink counts and chooses an example link.
func (r *Result) countLinks(list []entry, d done) {
	for i := range list {
		if list[i].isOutside() {
			r.OutsideLinks++
		}
	}
	example := slices.IndexFunc(list, func(e entry) bool { return e.isOutside() })
	if d.Broken > 0 {
		r.BrokenLinks, example = d.Broken, d.Example
	}
	if example >= 0 && example < len(list) {
		r.Link, r.LinkTarget = printable(string(list[example].Path)), printable(string(list[example].Target))
	}
}

// linkedDir handles a destination symlink at a path where the source has a directory, and returns
// information about the link's target. A link that escapes the destination is an error, because the
// peer or another user may have planted it.
//
// For a broken relative link, such as one left by a copy without FollowLinks, linkedDir removes the
// link and returns nil. A broken absolute link is an error, because it may point to an unmounted
// disk.
func (r *receiver) linkedDir(e *entry, dir *os.Root, name string) (fs.FileInfo, error) {
	if r.target.resumed { // the link was left or planted in the staging directory
		return nil, dir.Remove(name)
	}
	info, err := r.target.root.Stat(string(e.Path))
	if err == nil {
		return info, nil
	}
	to, linkErr := dir.Readlink(name)
	if linkErr != nil {
		return nil, err
	}
	link := filepath.Join(r.target.path, filepath.FromSlash(string(e.Path)))
	if _, err := os.Stat(filepath.Join(dir.Name(), name)); errors.Is(err, fs.ErrNotExist) {
		if !filepath.IsAbs(to) {
			return nil, dir.Remove(name)
		}
		return nil, targetError("%s is a link to %s, which does not exist; create that directory, or remove the link", link, to)
	}
	return nil, targetError("%s is a link to %s, outside of the destination; copy this directory separately, with %s/ as the destination, or remove the link", link, to, link)
}
