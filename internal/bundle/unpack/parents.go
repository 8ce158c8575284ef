package unpack

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"rcd/internal/bundle"
)

// errNoParent is wrapped by the error about an entry below a file, a link or nothing.
var errNoParent = errors.New("is not a directory")

// parents keeps the directories above the latest entry open, because the next one has mostly the same.
type parents struct {
	open  []*os.Root // the root of the tree first
	names []string   // of open[1:]

	latest     *os.Root // the argument of descriptor
	latestFile *os.File // the same directory
	latestFD   int      // of latestFile, whose method Fd needs a system call
}

// of returns the directory of an entry, valid until the next call, and the name of the entry in it.
// It opens one directory at a time, because os.Root follows links that stay inside the tree.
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

// descriptor returns the file descriptor of a directory from of, which is valid for as long.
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
