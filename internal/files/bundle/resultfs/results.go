package resultfs

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/unpack"
	"rcd/internal/text/slashpath"
)

// Source is one stored bundle of results.
type Source struct {
	Bundle string // the bundle ID
	Fetch  func(ctx context.Context, sum string) ([]byte, error)
	// MaxList is the maximum total size of the bundle's file lists in bytes, or 0 for no limit.
	MaxList int64
	// Attempt is the job attempt that produced the files, starting at 1, or 0 if unknown.
	Attempt uint32
}

// ErrLongList means that a list exceeds Source.MaxList.
var ErrLongList = errors.New("the list of the results is too long")

// Results presents one version of a job's results as a file system rooted at the job directory.
// Names need not be valid UTF-8. Symlinks are followed, but those that point outside the root
// appear broken. FileInfo.Sys returns a bundle.Entry. Results is not safe for concurrent use.
type Results struct {
	ctx     context.Context
	opened  time.Time
	entries []unpack.Located // in the order of bundle.ComparePaths
	parts   []*part

	sequence *sequence // nil unless ReadAhead returned this value
}

var (
	_ fs.ReadDirFS  = (*Results)(nil)
	_ fs.ReadLinkFS = (*Results)(nil)
	_ fs.StatFS     = (*Results)(nil)
)

// Open downloads and merges the file lists of sources. ctx also applies to later reads. Both Open
// and reads pass on errors from Source.Fetch.
func Open(ctx context.Context, sources []Source) (*Results, error) {
	r := &Results{ctx: ctx, opened: time.Now()}
	var lists []unpack.Part
	for _, source := range sources {
		fetch := source.Fetch
		object, err := fetch(ctx, source.Bundle)
		if err != nil {
			return nil, err
		}
		manifest, err := bundle.DecodeManifest(object)
		if err != nil {
			return nil, err
		}
		var size int64
		for _, list := range manifest.Lists {
			size += list.Size
		}
		if source.MaxList > 0 && size > source.MaxList {
			return nil, ErrLongList
		}
		data := newPart(manifest.Data, fetch)
		data.bundle = source.Bundle
		r.parts = append(r.parts, data)
		lists = append(lists, unpack.Part{Manifest: manifest, Attempt: source.Attempt, Source: func(ctx context.Context, ref bundle.Ref) (io.ReadCloser, error) {
			object, err := fetch(ctx, ref.Sum.String())
			return io.NopCloser(bytes.NewReader(object)), err
		}})
	}
	for e, err := range unpack.Locate(ctx, lists) {
		if err != nil {
			return nil, err
		}
		r.entries = append(r.entries, e)
	}
	return r, nil
}

// WithContext returns a shallow copy of r whose reads use ctx. The two share a cache, so they must
// not be used concurrently.
func (r *Results) WithContext(ctx context.Context) *Results {
	same := *r
	same.ctx, same.sequence = ctx, nil
	return &same
}

// List yields the named entry and its descendants, parents first. name must be a clean path, or "."
// for all entries. List does not follow symlinks, and yields nothing if the entry does not exist.
func (r *Results) List(name string) iter.Seq[bundle.Entry] {
	return func(yield func(bundle.Entry) bool) {
		for _, e := range r.within(name) {
			if !yield(e.Entry) {
				return
			}
		}
	}
}

// within returns the entries that List yields.
func (r *Results) within(name string) []unpack.Located {
	if name == "." {
		return r.entries
	}
	first, _ := slices.BinarySearchFunc(r.entries, []byte(name), func(e unpack.Located, name []byte) int {
		return bundle.ComparePaths(e.Path, name)
	})
	count, _ := slices.BinarySearchFunc(r.entries[first:], name, func(e unpack.Located, name string) int {
		if slashpath.Within(string(e.Path), name) {
			return -1
		}
		return 1
	})
	return r.entries[first : first+count]
}

// maxLinks is how many links Linux follows in one path.
const maxLinks = 40

// find resolves name to an entry, following symlinks. A symlink in the final component is followed
// only if follow is set.
func (r *Results) find(op, name string, follow bool) (unpack.Located, error) {
	fail := func(err error) (unpack.Located, error) {
		return unpack.Located{}, &fs.PathError{Op: op, Path: name, Err: err}
	}
	if !fs.ValidPath(strings.ToValidUTF8(name, "?")) {
		return fail(fs.ErrInvalid)
	}
	// trail is the stack of entries from the root to the current position, so ".." can pop one.
	trail := []unpack.Located{{Entry: bundle.Entry{Path: []byte("."), Type: bundle.Dir, Mode: 0o755}}}
	for rest, links := strings.Split(name, "/"), 0; len(rest) > 0; {
		dir, next := trail[len(trail)-1], rest[0]
		rest = rest[1:]
		switch {
		case dir.Type != bundle.Dir, next == ".." && len(trail) == 1:
			return fail(fs.ErrNotExist)
		case next == "" || next == ".":
			continue
		case next == "..":
			trail = trail[:len(trail)-1]
			continue
		}
		wanted := path.Join(string(dir.Path), next)
		found := r.within(wanted)
		if len(found) == 0 || string(found[0].Path) != wanted {
			return fail(fs.ErrNotExist)
		}
		e := found[0]
		switch {
		case e.Type != bundle.Link, len(rest) == 0 && !follow:
			trail = append(trail, e)
		case path.IsAbs(string(e.Target)):
			return fail(fs.ErrNotExist)
		case links == maxLinks:
			return fail(syscall.ELOOP)
		default:
			links++
			rest = append(strings.Split(string(e.Target), "/"), rest...)
		}
	}
	return trail[len(trail)-1], nil
}

// Open opens a file or directory. Files implement io.Seeker and download their contents on demand.
func (r *Results) Open(name string) (fs.File, error) {
	e, err := r.find("open", name, true)
	if err != nil {
		return nil, err
	}
	about := r.infoOf(name, e)
	if e.Type == bundle.Dir {
		return &directory{info: about, rest: r.children(e)}, nil
	}
	if r.sequence != nil {
		if f, ok := r.sequence.open(e.Part, about, e.Offset); ok {
			return f, nil
		}
	}
	return r.parts[e.Part].open(r.ctx, about, e.Offset), nil
}

// Stat describes a file or a directory.
func (r *Results) Stat(name string) (fs.FileInfo, error) { return r.stat(name, true) }

// Lstat is Stat, except that it describes a link itself.
func (r *Results) Lstat(name string) (fs.FileInfo, error) { return r.stat(name, false) }

func (r *Results) stat(name string, follow bool) (fs.FileInfo, error) {
	e, err := r.find("stat", name, follow)
	if err != nil {
		return nil, err
	}
	return r.infoOf(name, e), nil
}

// ReadLink returns the target of a link.
func (r *Results) ReadLink(name string) (string, error) {
	e, err := r.find("readlink", name, false)
	if err == nil && e.Type != bundle.Link {
		err = &fs.PathError{Op: "readlink", Path: name, Err: fs.ErrInvalid}
	}
	return string(e.Target), err
}

// ReadDir returns the entries of a directory, sorted by name.
func (r *Results) ReadDir(name string) ([]fs.DirEntry, error) {
	e, err := r.find("readdir", name, true)
	if err != nil {
		return nil, err
	}
	if e.Type != bundle.Dir {
		return nil, &fs.PathError{Op: "readdir", Path: name, Err: syscall.ENOTDIR}
	}
	return r.children(e), nil
}

func (r *Results) children(dir unpack.Located) (all []fs.DirEntry) {
	for _, e := range r.within(string(dir.Path)) {
		if name := string(e.Path); path.Dir(name) == string(dir.Path) {
			all = append(all, fs.FileInfoToDirEntry(r.infoOf(name, e)))
		}
	}
	return all
}

// info implements fs.FileInfo. If the entry was reached through a symlink, name is the link's name.
type info struct {
	name     string
	entry    bundle.Entry
	modified time.Time
}

// infoOf describes an entry. Entries without a modification time, such as directories, report the
// time when the results were opened.
func (r *Results) infoOf(name string, e unpack.Located) info {
	if e.Modified == 0 {
		return info{path.Base(name), e.Entry, r.opened}
	}
	return info{path.Base(name), e.Entry, time.Unix(0, e.Modified)}
}

// Received tells filecopy.RequestFS whether the job started with this file and left it unchanged.
func (i info) Received() bool { return i.entry.Received }

func (i info) Name() string       { return i.name }
func (i info) Size() int64        { return i.entry.Size }
func (i info) ModTime() time.Time { return i.modified }
func (i info) IsDir() bool        { return i.entry.Type == bundle.Dir }
func (i info) Sys() any           { return i.entry }

func (i info) Mode() fs.FileMode {
	mode := fs.FileMode(i.entry.Mode).Perm()
	switch i.entry.Type {
	case bundle.Dir:
		return mode | fs.ModeDir
	case bundle.Link:
		return mode | fs.ModeSymlink
	}
	return mode
}

// directory is an open directory.
type directory struct {
	info info
	rest []fs.DirEntry
}

func (d *directory) Stat() (fs.FileInfo, error) { return d.info, nil }
func (d *directory) Close() error               { return nil }

func (d *directory) Read([]byte) (int, error) {
	return 0, &fs.PathError{Op: "read", Path: string(d.info.entry.Path), Err: syscall.EISDIR}
}

func (d *directory) ReadDir(n int) ([]fs.DirEntry, error) {
	if n > 0 && len(d.rest) == 0 {
		return nil, io.EOF
	}
	if n <= 0 || n > len(d.rest) {
		n = len(d.rest)
	}
	read := d.rest[:n:n]
	d.rest = d.rest[n:]
	return read, nil
}
