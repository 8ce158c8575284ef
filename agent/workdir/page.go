package workdir

import (
	"bytes"
	"context"
	"iter"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/resultlist"
	"rcd/model"
	"rcd/wire"
)

// A page omits whatever is uncertain or slow to read. The client then starts a copy job, which has
// time to list a large directory and can explain any failure.

const (
	// listingTime limits the listing of one directory. The leader gives up after 3 s of silence.
	listingTime = 2 * time.Second
	// pageTime is the time after which a page leaves its remaining directories to a later page.
	pageTime = 10 * time.Second
)

// ReadPage yields an answer for each directory of an order. It reads as each job's user, never
// follows symlinks, and writes nothing. host appears in messages, and retention in listings.
func (d *Dirs) ReadPage(ctx context.Context, order wire.PageOrder, host string, retention time.Duration) iter.Seq[wire.DirectoryFiles] {
	return func(yield func(wire.DirectoryFiles) bool) {
		p := &page{dirs: d, cluster: d.Table().Cluster, host: host, retention: retention, room: wire.NewPageRoom(order.Room), readAt: readAt}
		p.tombstones = sync.OnceValue(func() map[uint64]tombstone {
			numbers := map[uint64]bool{}
			for _, q := range order.Directories {
				numbers[q.Directory] = true
			}
			return d.lastTombstones(p.cluster, numbers)
		})
		begun := time.Now()
		for _, q := range order.Directories {
			answer := wire.DirectoryFiles{Full: true}
			if time.Since(begun) < pageTime {
				answer = p.answer(ctx, q)
			}
			if ctx.Err() != nil || !yield(answer) {
				return
			}
		}
	}
}

// page is the state of one ReadPage.
type page struct {
	dirs       *Dirs
	cluster    string
	host       string
	retention  time.Duration
	room       wire.PageRoom
	tombstones func() map[uint64]tombstone
	readAt     func(parent int, name string, buf []byte, offset int64) error // replaced in tests
}

func (p *page) answer(ctx context.Context, q wire.DirectoryQuery) (out wire.DirectoryFiles) {
	dir, unpin, exists := p.pin(q)
	if !exists {
		if t, found := p.tombstones()[q.Directory]; found {
			out.Found.Deleted = t.message(p.host)
		}
	}
	if dir == "" {
		return out
	}
	defer unpin()
	wanted := q.Files
	if q.List {
		listing, files := p.list(ctx, dir)
		if out.Full = !p.room.Take(int64(len(listing))); !out.Full {
			out.Found.Listing = listing
		}
		if q.Small && !out.Full {
			wanted = slices.Concat(wanted, p.chooseSmall(files))
		}
	}
	out.Found.Files = p.readListedFiles(dir, wanted)
	if !p.matches(dir, q) { // despite the pin, a new job with this number may have set dir aside
		return wire.DirectoryFiles{}
	}
	return out
}

// pin finds the directory of q and protects it from removal until unpin is called. If dir is "",
// exists reports whether there is another directory with that number.
func (p *page) pin(q wire.DirectoryQuery) (dir string, unpin func(), exists bool) {
	p.dirs.names.Lock() // a removal checks for pins and renames the directory under this lock
	defer p.dirs.names.Unlock()
	for _, root := range p.dirs.Roots() {
		dir := filepath.Join(root, model.JobID(q.Directory))
		if !isDir(dir) {
			continue
		}
		if p.matches(dir, q) {
			return dir, p.dirs.pin(dir), true
		}
		exists = true
	}
	return "", nil, exists
}

// matches reports whether dir is known to belong to the attempt and the owner of q. Job numbers
// recur after a restore, so a directory without an origin could be another user's.
func (p *page) matches(dir string, q wire.DirectoryQuery) bool {
	o := readOrigin(dir)
	return o.Cluster == p.cluster && o.Owner == q.Owner && o.runIn(dir).Lease == q.Lease
}

// list returns the listing of dir and its regular files. It returns nil if the listing fails, takes
// too long or exceeds wire.MaxPageListing.
func (p *page) list(ctx context.Context, dir string) (listing []byte, files []wire.ListedFile) {
	ctx, cancel := context.WithTimeout(ctx, listingTime)
	defer cancel()
	var out bytes.Buffer
	complete := true
	err := resultlist.Write(&out, func(yield func(bundle.Entry, error) bool) {
		for e, err := range p.dirs.ownersListing(ctx, dir) {
			if complete = err == nil && out.Len() <= wire.MaxPageListing; !complete || !yield(e, nil) {
				return
			}
			if e.Type == bundle.File {
				files = append(files, wire.ListedFile{Path: e.Path, Size: e.Size, Modified: e.Modified})
			}
		}
	}, p.retention, deletionsOf(dir)...)
	if err != nil || !complete || out.Len() > wire.MaxPageListing {
		return nil, nil
	}
	return out.Bytes(), files
}

// chooseSmall selects the files to send with one job's listing, and reserves room for them.
func (p *page) chooseSmall(files []wire.ListedFile) (small []wire.ListedFile) {
	left := int64(wire.MaxSmallBytes)
	for _, f := range files {
		if f.Size <= left && p.room.TakeSmall(f.Size+int64(len(f.Path))+wire.PageOverhead) {
			left -= f.Size
			small = append(small, f)
		}
	}
	return small
}

// readListedFiles reads files as the job's user, and omits those that readListed rejects.
func (p *page) readListedFiles(dir string, files []wire.ListedFile) (read []wire.FileContents) {
	if len(files) == 0 {
		return nil
	}
	user, err := userOf(dir)
	if err != nil {
		return nil
	}
	_ = user.Do(func() error { // if it cannot switch users, every file is omitted
		for _, f := range files {
			if data, ok := p.readListed(dir, f); ok {
				read = append(read, wire.FileContents{Path: f.Path, Data: data})
			}
		}
		return nil
	})
	return read
}

// readListed reads a regular file, provided that it has the listed size and modification time and
// does not change during the read. The path is untrusted.
func (p *page) readListed(dir string, f wire.ListedFile) (data []byte, ok bool) {
	if slices.Contains(strings.Split(string(f.Path), "/"), "..") {
		return nil, false
	}
	above, name := path.Split(string(f.Path))
	parent, err := openBelow(dir, above)
	if err != nil {
		return nil, false
	}
	defer func() { _ = unix.Close(parent) }()
	var before, after unix.Stat_t
	if unix.Fstatat(parent, name, &before, unix.AT_SYMLINK_NOFOLLOW) != nil || before.Mode&unix.S_IFMT != unix.S_IFREG {
		return nil, false
	}
	if before.Size != f.Size || before.Mtim.Nano() != f.Modified {
		return nil, false
	}
	data = make([]byte, f.Size)
	if p.readAt(parent, name, data, 0) != nil || unix.Fstatat(parent, name, &after, unix.AT_SYMLINK_NOFOLLOW) != nil {
		return nil, false
	}
	return data, stampOf(&before) == stampOf(&after)
}
