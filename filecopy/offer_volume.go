package filecopy

import (
	"context"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"
	"slices"
	"time"

	"rcd/internal/files/volumedir"
)

// This file builds an Offer from parts of a volume, so that one connection can both list and
// download the files.

// VolumeParts selects parts of a volume by clean paths relative to its root. "." selects the whole
// volume. A path that does not exist or traverses a symlink selects nothing.
type VolumeParts struct {
	// Named are the paths that the user asked for.
	Named [][]byte `cbor:"1,keyasint,omitempty"`
	// Scanned are the paths that rc checks automatically. The host lists them only if the user has
	// run rc volume add for the directory.
	Scanned [][]byte `cbor:"2,keyasint,omitempty"`
}

// volumeTop describes a volume's root directory.
type volumeTop struct {
	NotAdded bool   `cbor:"1,keyasint,omitempty"`
	Inode    uint64 `cbor:"2,keyasint,omitempty"`
	Disk     string `cbor:"3,keyasint,omitempty"` // see inodeOf
}

// RequestVolume is like Request, but lists parts of a volume. dir is the volume's model.Volume.Dir.
func RequestVolume(ctx context.Context, conn io.ReadWriteCloser, dir string, q VolumeParts, o Options) (*Offer, error) {
	return requestOffer(ctx, newLink(conn), &request{Version: version, Operation: opPull, Path: []byte(dir), Parts: &q}, o)
}

// OfferedFile is a file, link or directory in an offer.
type OfferedFile struct {
	Path     string // slash-separated, relative to the source
	Size     int64
	Modified time.Time   // zero for a link
	Mode     fs.FileMode // permissions, and fs.ModeDir
	Target   string      // symlink target
}

// Files iterates over the entries below the source directory, parents first.
func (o *Offer) Files() iter.Seq[OfferedFile] {
	return func(yield func(OfferedFile) bool) {
		for _, e := range o.list[1:] {
			f := OfferedFile{Path: string(e.Path), Size: e.Size, Mode: fs.FileMode(e.Mode), Target: string(e.Target)}
			if e.Type != typeLink {
				f.Modified = time.Unix(0, e.Modified)
			}
			if e.Type == typeDir {
				f.Mode |= fs.ModeDir
			}
			if !yield(f) {
				return
			}
		}
	}
}

// Unread returns the number of files and directories that could not be listed.
func (o *Offer) Unread() int { return o.listed.Unread }

// NotAdded reports whether the host ignored VolumeParts.Scanned because the user has not run rc
// volume add for the directory.
func (o *Offer) NotAdded() bool { return o.list[0].Top != nil && o.list[0].Top.NotAdded }

// Inode returns the inode number of the volume's directory on its host, or 0 if it is unknown.
func (o *Offer) Inode() uint64 {
	if top := o.list[0].Top; top != nil {
		return top.Inode
	}
	return 0
}

// IsLocal reports whether the volume and the local directory dir are the same directory. The inode
// numbers must match, as must either the file system or the modification time. The latter covers
// network file systems, whose device numbers differ between machines.
func (o *Offer) IsLocal(dir fs.FileInfo) bool {
	top := o.list[0].Top
	inode, disk := inodeOf(dir)
	if top == nil || inode == 0 || inode != top.Inode {
		return false
	}
	sameDisk := disk != "" && disk == top.Disk
	return sameDisk || dir.ModTime().UnixNano() == o.list[0].Modified
}

// Finish closes an offer without downloading anything. Unlike Close, it reports success to the
// sender.
func (o *Offer) Finish() {
	_ = o.link.sendValue(kindDone, done{}) // the caller already has the list
	o.link.close(nil)
}

// openVolumeParts implements the host's side of RequestVolume, and returns the source to send.
func openVolumeParts(files fileSystem, dir string, q *VolumeParts, o Options) (*source, error) {
	owner, err := volumedir.Current()
	if err != nil {
		return nil, err
	}
	if err := checkNotMoved(volumedir.Resolve(owner.Home, dir)); err != nil {
		return nil, err
	}
	if err := checkNotHalfSynced(volumedir.Resolve(owner.Home, dir), q.Named); err != nil {
		return nil, err
	}
	parts := &partialFiles{fileSystem: files, whole: map[string]bool{}, visible: map[string]bool{}}
	s, err := openSources(parts, []string{volumedir.Resolve(owner.Home, dir) + string(os.PathSeparator)}, false, o)
	if err != nil {
		return nil, err
	}
	record, err := owner.Lookup(dir)
	if err != nil {
		s.close()
		return nil, err
	}
	parts.include(q.Named)
	if record != nil {
		parts.include(q.Scanned)
	}
	top := &volumeTop{NotAdded: record == nil && len(q.Scanned) > 0}
	top.Inode, top.Disk = inodeOf(s.origins[0].info)
	s.list[0].Top = top
	return s, nil
}

// partialFiles is a fileSystem that lists only selected paths, their contents and their ancestors.
type partialFiles struct {
	fileSystem
	whole   map[string]bool // included with their contents
	visible map[string]bool // those paths and their parents
}

func (p *partialFiles) include(names [][]byte) {
	for _, name := range names {
		p.whole[string(name)] = true
		for at := string(name); !p.visible[at]; at = path.Dir(at) {
			p.visible[at] = true
		}
	}
}

func (p *partialFiles) readDirIn(o *origin, below string) ([]fs.DirEntry, error) {
	entries, err := p.fileSystem.readDirIn(o, below)
	for at := below; !p.whole[at]; at = path.Dir(at) {
		if at == "." {
			return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !p.visible[path.Join(below, e.Name())] }), err
		}
	}
	return entries, err
}
