package filecopy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	sumSize = sha256.Size
	// blockSize is how much of a file is read at once.
	blockSize = 256 << 10
	// maxSizeless limits a file that reports no size, such as those in /proc.
	maxSizeless = maxMessage
)

// source is what a copy sends.
type source struct {
	files fileSystem
	list  []entry
	// total is the size of all files.
	total int64
	// unread is the number of files and directories that cannot be read.
	unread  int
	note    func(string)
	sync    bool // Options.Sync
	ignored int  // see Result.Ignored
	follow  bool // Options.FollowLinks; Sync ignores it
	exact   bool // count devices, pipes and sockets as unreadable files

	mountPoints []string // Options.MountPoints

	origins []*origin       // those that the user has named
	named   map[string]bool // their paths
	parents []fs.FileInfo   // the directories that are being listed
	names   map[string]int  // the indexes in list by path, if there are several origins
}

// origin is a file or directory that the user has named, or the target of a link that is followed.
// Nothing below it is reached through a link that leads out of it.
type origin struct {
	path string // on this machine
	name string // in the list; "." if it is the only one, or if its contents are copied
	info fs.FileInfo
}

// openSources finds the files and directories with these names, which are patterns if expand is set.
// A link to one is followed, as by scp.
func openSources(files fileSystem, names []string, expand bool, o Options) (*source, error) {
	s := &source{files: files, note: o.Note, follow: o.FollowLinks, named: map[string]bool{}}
	var failed []error
	for _, name := range names {
		if err := s.find(name, expand); err != nil {
			failed = append(failed, err)
		}
	}
	if len(s.origins) == 0 {
		return nil, failed[0]
	}
	for _, err := range failed {
		s.unread++
		s.note(err.Error())
	}
	if len(names) > 1 || len(s.origins) > 1 {
		s.names = map[string]int{}
		s.add(entry{Path: []byte("."), Type: typeDir, Mode: 0o755, Modified: time.Now().UnixNano(), Several: true})
		return s, nil
	}
	only := s.origins[0]
	first := s.entryOf(".", only.info)
	if expand && only.name != "." {
		first.Name = []byte(only.name)
	}
	first.origin, only.name = only, "."
	s.add(first)
	if only.info.IsDir() {
		return s, files.enter(only)
	}
	return s, nil
}

// find adds the origins for one name.
func (s *source) find(name string, expand bool) error {
	contents := nameOf(filepath.ToSlash(name)) == ""
	name, err := s.files.expandHome(name)
	if err != nil {
		return err
	}
	if _, err := s.files.lstat(name); err == nil || !expand || !isPattern(name) {
		return s.addOrigin(cmp.Or(name, "."), contents)
	}
	found, err := matches(s.files, name)
	if err != nil {
		return err
	}
	for _, match := range found {
		if err := s.addOrigin(match, contents); err != nil && len(found) == 1 {
			return err
		} else if err != nil {
			s.unread++
			s.note(err.Error())
		}
	}
	if len(s.origins) == 0 || len(found) == 0 {
		return &userError{"no file matches " + name, ErrNotFound}
	}
	return nil
}

func (s *source) addOrigin(name string, contents bool) error {
	info, err := s.files.stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if to, err := s.files.readLink(name); err == nil {
			return &userError{fmt.Sprintf("%s is a link to %s, which does not exist", name, to), ErrNotFound}
		}
		return &userError{"no such file or directory: " + name, ErrNotFound}
	case err != nil:
		return err
	case !info.IsDir() && !info.Mode().IsRegular():
		return &userError{name + " is a device, a pipe or a socket", nil}
	}
	o := &origin{path: name, name: filepath.Base(name), info: info}
	if contents {
		o.name = "."
	}
	if !s.named[name] {
		s.named[name] = true
		s.origins = append(s.origins, o)
	}
	return nil
}

func (s *source) close() { s.files.close() }

func (s *source) entryOf(name string, info fs.FileInfo) entry {
	e := entryOf(name, info)
	e.Unchanged = s.files.unchanged(info)
	return e
}

func entryOf(name string, info fs.FileInfo) entry {
	e := entry{Path: []byte(name), Type: typeFile, Mode: permissions(info), Modified: info.ModTime().UnixNano()}
	if info.IsDir() {
		e.Type = typeDir
	} else {
		e.Size = info.Size()
	}
	return e
}

func (s *source) add(e entry) {
	s.list = append(s.list, e)
	s.total += e.Size
}

// walkAll completes the list. working is called regularly.
func (s *source) walkAll(ctx context.Context, working func() error) error {
	if s.sync {
		return s.walkWorktree(ctx, working)
	}
	for _, o := range s.origins {
		if err := s.walkOrigin(o, working); err != nil {
			return err
		}
	}
	return nil
}

func (s *source) walkOrigin(o *origin, working func() error) error {
	if o.name != "." {
		if err := s.addFrom(o, s.entryOf(o.name, o.info)); err != nil {
			return err
		}
	}
	if !o.info.IsDir() {
		return nil
	}
	return s.walk(o, ".", o.info, working)
}

// addFrom adds an entry of an origin. Directories of several origins with the same name are merged.
func (s *source) addFrom(o *origin, e entry) error {
	if i, taken := s.names[string(e.Path)]; taken {
		if e.Type == typeDir && s.list[i].Type == typeDir {
			return nil
		}
		return fmt.Errorf("both %s and %s would be copied to %q; copy them to different directories", s.list[i].origin.path, o.path, e.Path)
	}
	if s.names != nil {
		s.names[string(e.Path)] = len(s.list)
	}
	e.origin = o
	s.add(e)
	return nil
}

// walk lists a directory of an origin and everything below it, sorted by name.
func (s *source) walk(o *origin, dir string, info fs.FileInfo, working func() error) error {
	found, err := s.files.readDirIn(o, dir)
	if err != nil {
		return s.skip(path.Join(o.name, dir), err)
	}
	slices.SortFunc(found, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	s.parents = append(s.parents, info)
	defer func() { s.parents = s.parents[:len(s.parents)-1] }()
	for _, f := range found {
		name := path.Join(dir, f.Name())
		if isPart(f.Name()) {
			continue
		}
		err := working()
		if err == nil {
			err = s.walkEntry(o, name, f, working)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// walkEntry lists what has the path below in an origin.
func (s *source) walkEntry(o *origin, below string, f fs.DirEntry, working func() error) error {
	name := path.Join(o.name, below)
	info, err := f.Info()
	if err != nil {
		return s.skip(name, err)
	}
	switch info.Mode().Type() {
	case 0:
		return s.addFrom(o, s.entryOf(name, info))
	case fs.ModeDir:
		if err := s.addFrom(o, s.entryOf(name, info)); err != nil {
			return err
		}
		return s.walk(o, below, info, working)
	case fs.ModeSymlink:
		return s.walkLink(o, below, info, working)
	}
	if s.exact {
		return s.skip(name, errors.New("it is a device, a pipe or a socket"))
	}
	s.note(fmt.Sprintf("skipped %s: a device, a pipe or a socket", name))
	return nil
}

// walkLink lists a link, or what it points to.
func (s *source) walkLink(o *origin, below string, link fs.FileInfo, working func() error) error {
	name := path.Join(o.name, below)
	to, err := s.files.readLinkIn(o, below)
	if err != nil {
		return s.skip(name, err)
	}
	to = filepath.ToSlash(to)
	local := o.path + string(filepath.Separator) + filepath.FromSlash(below) // Join would resolve .. before links
	info, err := s.files.stat(local)
	switch {
	case !s.follow:
		e := entry{Path: []byte(name), Type: typeLink, Target: []byte(to), Link: linkWorks, Unchanged: s.files.unchanged(link)}
		if err != nil {
			e.Link = linkBroken
		}
		return s.addFrom(o, e)
	case err != nil:
		s.unread++
		s.note(fmt.Sprintf("cannot follow the link %s to %s: %v", name, to, reason(err)))
	case slices.ContainsFunc(s.parents, func(parent fs.FileInfo) bool { return s.files.same(parent, info) }):
		s.unread++
		s.note(fmt.Sprintf("cannot follow the link %s to %s: that directory contains it", name, to))
	case !info.IsDir() && !info.Mode().IsRegular():
		s.note(fmt.Sprintf("skipped %s: a device, a pipe or a socket", name))
	default:
		return s.walkOrigin(&origin{path: local, name: name, info: info}, working)
	}
	return nil
}

// skip leaves out a file that cannot be read. Files that were just deleted are no error.
func (s *source) skip(name string, err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		s.unread++
		s.note(fmt.Sprintf("cannot read %s: %v", name, reason(err)))
	}
	return nil
}

// reason returns an error without the operation and the path.
func reason(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}

// open opens a listed file.
func (s *source) open(e *entry) (openFile, fs.FileInfo, error) {
	f, err := s.files.openIn(e.origin, strings.TrimPrefix(string(e.Path), e.origin.name+"/"))
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fs.ErrNotExist
	}
	if err != nil {
		f.Close()
		return nil, nil, err
	}
	return f, info, nil
}

// sum returns the checksum of a listed file.
func (s *source) sum(e *entry, buf []byte, working func() error) ([]byte, error) {
	f, _, err := s.open(e)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	h := sha256.New()
	_, err = readInto(h, f, maxFileSize, buf, working)
	return h.Sum(nil), err
}

// readInto adds up to n bytes of r to a checksum, and returns their number. working is called
// regularly.
func readInto(h hash.Hash, r io.Reader, n int64, buf []byte, working func() error) (int64, error) {
	var done int64
	for done < n {
		if err := working(); err != nil {
			return done, err
		}
		m, err := r.Read(buf[:min(int64(len(buf)), n-done)])
		h.Write(buf[:m])
		done += int64(m)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// Checksum returns the SHA-256 of a local file in hex, or "" if it is no regular file, cannot be read, or ctx ends.
func Checksum(ctx context.Context, name string) string {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	file, err := os.Open(name)
	if err != nil {
		return ""
	}
	defer func() { _ = file.Close() }() // it was only read
	defer context.AfterFunc(ctx, func() { _ = file.Close() })()
	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return ""
	}
	return hex.EncodeToString(sum.Sum(nil))
}
