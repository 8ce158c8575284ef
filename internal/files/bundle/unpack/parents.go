package unpack

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"rcd/internal/files/bundle"
)

// errNoParent means that an entry's parent is missing, or is a file or symlink.
var errNoParent = errors.New("is not a directory")

// parents keeps the latest entry's ancestor directories open, since the next entry usually shares
// them.
type parents struct {
	open  []*os.Root // the root of the tree first
	names []string   // base names of open[1:]

	latest     *os.Root // the directory last passed to descriptor
	latestFile *os.File // latest, opened as a file
	latestFD   int      // cached, because latestFile.Fd makes a system call
}

// of returns the parent directory and base name of path. The directory is valid until the next
// call. Each component is checked separately, because os.Root would follow symlinks that stay
// inside the tree.
func (p *parents) of(path string) (*os.Root, string, error) {
	if os.PathSeparator != '/' && strings.ContainsAny(path, `\:`) {
		return nil, "", errors.New("this system does not allow the name")
	}
	for depth := 0; ; depth++ {
		name, rest, more := strings.Cut(path, "/")
		if !more {
			return p.open[depth], name, nil
		}
		path = rest
		if depth < len(p.names) && p.names[depth] == name {
			continue
		}
		p.closeFrom(depth + 1)
		info, err := p.open[depth].Lstat(name)
		notDirectory := err == nil && info.Mode().Type() != fs.ModeDir
		if errors.Is(err, fs.ErrNotExist) || notDirectory {
			return nil, "", fmt.Errorf("%w: %.200q %w", bundle.ErrInvalid, name, errNoParent)
		}
		if err != nil {
			return nil, "", err
		}
		dir, err := p.open[depth].OpenRoot(name)
		if err != nil {
			return nil, "", err
		}
		p.open, p.names = append(p.open, dir), append(p.names, name)
	}
}

// descriptor returns a file descriptor for a directory returned by p.of. The descriptor is valid
// until the next call to p.of.
func (p *parents) descriptor(dir *os.Root) (int, error) {
	if p.latest != dir {
		p.closeLatest()
		f, err := dir.Open(".")
		if err != nil {
			return 0, err
		}
		p.latest, p.latestFile, p.latestFD = dir, f, int(f.Fd())
	}
	return p.latestFD, nil
}

func (p *parents) closeLatest() {
	if p.latest != nil {
		_ = p.latestFile.Close() // a directory has nothing to flush
	}
	p.latest = nil
}

// closeFrom closes the directories at that depth and below. The root has depth 0.
func (p *parents) closeFrom(depth int) {
	p.closeLatest()
	for _, dir := range p.open[depth:] {
		_ = dir.Close() // a directory has nothing to flush
	}
	p.open, p.names = p.open[:depth], p.names[:max(depth-1, 0)]
}
