package filecopy

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
)

// isOutside reports whether an entry is a link to something that exists and is not copied.
func (e *entry) isOutside() bool {
	return e.Type == typeLink && e.Link != linkBroken && leadsOut(string(e.Path), string(e.Target))
}

// checkLinks counts the links that work at the source, but not at the complete destination.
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
			continue // it was reported as missing
		}
		if d.Broken++; d.Broken == 1 {
			d.Example = i
		}
	}
}

// countLinks sets the fields about links.
func (r *Result) countLinks(list []entry, d done) {
	for i := range list {
		if !list[i].isOutside() {
			continue
		}
		r.OutsideLinks++
		if d.Revision == 0 && !path.IsAbs(string(list[i].Target)) {
			if d.Broken++; d.Broken == 1 {
				d.Example = i
			}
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

// linkedDir returns what a link at the destination points to, where the source has a directory. A
// link that leads out of the destination is an error,
// because the other side, or another user, may have created it.
//
// It removes a broken relative link, as a copy without FollowLinks leaves it, and returns nil. An
// absolute one may lead to a disk that is not mounted.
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
