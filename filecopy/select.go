package filecopy

import (
	"io/fs"
	"os"
	"path"
)

// Select restricts a directory's offer to the regular files that wanted accepts, and their parent
// directories. The directories are made owner-writable so that the caller can move the files out.
// wanted receives slash-separated paths relative to the source.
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

// Seed copies an earlier version of a file into dir as a partial download of name, whose full
// length is size. If the source still starts with those bytes, as a growing log does, the next pull
// transfers only the remainder. Seed does nothing if it would not save time, or if a partial
// download already exists.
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
