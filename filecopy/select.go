package filecopy

import (
	"io/fs"
	"os"
	"path"
)

// Select limits the offer of a directory to the regular files for which wanted returns true, and to
// the directories that lead to them. These stay writable for their owner, so that the caller can
// move the files elsewhere. The paths begin at the source, and have slashes.
func (o *Offer) Select(wanted func(path string) bool) {
	o.selected = map[string]bool{".": true}
	for i := range o.list {
		e := &o.list[i]
		if e.Type == typeDir {
			e.Mode |= uint32(ownerBits)
		}
		if e.Type != typeFile || !wanted(string(e.Path)) {
			continue
		}
		for name := string(e.Path); !o.selected[name]; name = path.Dir(name) {
			o.selected[name] = true
		}
	}
}

// Seed lets the next pull of a file of some size into dir begin with the contents of earlier, as
// if a copy had been interrupted there. The pull sends only the rest if the source begins with them.
// Seed does nothing if that would not save time, or if a copy has already left a part of the file.
func Seed(dir *os.Root, name string, size int64, earlier *os.File) error {
	info, err := earlier.Stat()
	if err != nil || info.Mode()&fs.ModeType != 0 || info.Size() < minKept || info.Size() > size {
		return err
	}
	if _, err := dir.Lstat(partName(name, 0)); err == nil {
		return nil
	}
	p, err := openPart(dir, name)
	if err != nil {
		return err
	}
	defer func() { _ = p.Close() }() // the pull verifies what it contains
	return replaceContents(p.File, earlier)
}
