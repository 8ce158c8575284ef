package workdir

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"hash"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/unpack"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/text/slashpath"
	"rcd/model"
)

// A job's results are the entries that differ from its baseline, plus the job's own earlier results
// that the directory started with. Cache directories are excluded unless a result path points at or
// into them.

// Selection narrows the results of a directory. The zero value selects all.
type Selection struct {
	Paths []string   `json:"paths,omitempty"` // the job's --results paths
	Part  model.Part `json:"part,omitempty"`
	Only  []string   `json:"only,omitempty"` // if set, selects only entries at or below these paths
}

// covers reports whether entry is at or below one of paths. An empty list covers everything.
func covers(paths []string, entry string) bool {
	return len(paths) == 0 || slashpath.WithinAny(entry, paths)
}

// leadsTo reports whether dir is one of paths or an ancestor of one.
func leadsTo(dir string, paths []string) bool {
	return slices.ContainsFunc(paths, func(p string) bool { return slashpath.Within(p, dir) })
}

const gitDir = ".git"

// cacheMarks are the files that mark their directory as a cache or a virtual environment.
var cacheMarks = [...]string{"CACHEDIR.TAG", "pyvenv.cfg"}

// Results yields a job's results in bundle.ComparePaths order, parents first. It reads as the job's
// user, never follows symlinks, and stops after an error. The error wraps fs.ErrNotExist if the
// directory is missing, or fs.ErrPermission if the user cannot read all of it.
func (d *Dirs) Results(ctx context.Context, j Job, s Selection) iter.Seq2[bundle.Entry, error] {
	return func(yield func(bundle.Entry, error) bool) {
		for f, err := range d.results(ctx, d.Path(j), s) {
			if !yield(f.Entry, err) {
				return
			}
		}
	}
}

// file is a directory entry, classified as a result or not.
type file struct {
	bundle.Entry // only Path is valid unless result is true
	stamp        stamp
	result       bool
}

// results yields the results in dir with their stamps. See Results for order and errors.
func (d *Dirs) results(ctx context.Context, dir string, s Selection) iter.Seq2[file, error] {
	return d.classify(ctx, dir, s, true)
}

// mapFiles applies do to each file before yielding it, and stops at the first error.
func mapFiles(files iter.Seq2[file, error], do func(*file) error) iter.Seq2[file, error] {
	return func(yield func(file, error) bool) {
		for f, err := range files {
			if err == nil {
				err = do(&f)
			}
			if !yield(f, err) || err != nil {
				return
			}
		}
	}
}

// nonResults yields the relative paths of entries that neither are nor contain results. Caches and
// directories outside s are yielded without their contents; other directories are yielded after
// their contents. Errors are as in Results.
func (d *Dirs) nonResults(ctx context.Context, dir string, s Selection) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for f, err := range d.classify(ctx, dir, s, false) {
			if !yield(string(f.Path), err) {
				return
			}
		}
	}
}

// classify yields either the results of a directory or its other entries.
func (d *Dirs) classify(ctx context.Context, dir string, s Selection, results bool) iter.Seq2[file, error] {
	return func(yield func(file, error) bool) {
		base, closeBase, err := d.openBaseline(ctx, dir)
		if err != nil {
			yield(file{}, err)
			return
		}
		defer closeBase()
		pushed, release := d.journals.open(dir)
		defer release()
		o := readOrigin(dir)
		base = withPushed{addMountPoints(addGiven(base, o.useIn(dir)), o.MountPoints), pushed}
		names := sync.OnceValue(func() []string { return namesOf(dir, o.Mirror) }) // only symlinks need them
		asUser(ctx, dir, func(ctx context.Context, emit func(file)) error {
			return walk(ctx, dir, &classifier{base: base, names: names, mirrors: o.Mirror != "", Selection: s, emit: func(f file) {
				if f.result == results {
					emit(f)
				}
			}})
		})(yield)
	}
}

// classifier decides whether each entry that walk visits is a result.
type classifier struct {
	Selection
	base    baseline
	names   func() []string // the directory's absolute paths; see namesOf
	mirrors bool            // the job uses --mirror, so rc may have supplied its .git
	emit    func(file)
	cache   string // the outermost cache directory containing the current entry, or ""
	// pending holds the current entry's ancestors that have not been emitted yet. They become
	// results if they turn out to contain one.
	pending []file
}

// selects reports whether an entry is selected, and whether anything below it may be.
func (c *classifier) selects(n *node) (entry, contents bool) {
	named := n.isDir() && leadsTo(n.path, c.Paths)
	switch {
	case c.mirrors && n.path == gitDir && c.base.provenanceOf(n.path, stampOf(&n.stat)) != written:
	case n.path == packagelist.FileName:
		// The package list is never a result. A fetched copy would replace the list that rc uploads
		// with a later job.
	case covers(c.Paths, n.path):
		entry = c.Part != model.PartRest
		contents = entry
	case named:
		contents = true
	default:
		entry = c.Part != model.PartPaths && c.cache == ""
		contents = entry
	}
	if !covers(c.Only, n.path) {
		return false, contents && leadsTo(n.path, c.Only)
	}
	return entry, contents
}

func (c *classifier) enter(n *node) (bool, error) {
	f := file{Entry: bundle.Entry{Path: []byte(n.path)}, stamp: stampOf(&n.stat)}
	selected, descend := c.selects(n)
	if n.isDir() && descend && isCache(n) {
		if descend = leadsTo(n.path, c.Paths); descend {
			c.cache = cmp.Or(c.cache, n.path)
		}
	}
	if n.isDir() && !descend {
		c.emit(f)
		return false, nil
	}
	from := c.base.provenanceOf(n.path, f.stamp)
	if !n.isDir() && (!selected || from == input) {
		c.emit(f)
		return false, nil
	}
	if err := describe(n, &f.Entry); err != nil {
		return false, err
	}
	f.Received = from == received || from == input
	if f.Type == bundle.Link {
		f.Target = []byte(portableTarget(n.path, string(f.Target), c.names()))
	}
	if from == touched {
		f.Submitted = f.Modified
	}
	switch {
	case f.Type == 0:
		c.emit(f)
	case selected && from != input:
		// This entry is a result, so its pending parent directories are emitted as results too.
		for _, each := range append(c.pending, f) {
			each.result = true
			c.emit(each)
		}
		c.pending = c.pending[:0]
	default:
		c.pending = append(c.pending, f)
	}
	return n.isDir(), nil
}

func (c *classifier) leave(n *node) error {
	if n.path == c.cache {
		c.cache = ""
	}
	if last := len(c.pending) - 1; last >= 0 {
		c.emit(c.pending[last])
		c.pending = c.pending[:last]
	}
	return nil
}

func isCache(dir *node) bool {
	return dir.name == "__pycache__" || slices.ContainsFunc(cacheMarks[:], func(mark string) bool {
		var stat unix.Stat_t
		return unix.Fstatat(dir.parent, dir.name+"/"+mark, &stat, unix.AT_SYMLINK_NOFOLLOW) == nil
	})
}

// describe fills in e from n. It leaves Type zero for a socket, pipe, device or vanished symlink.
func describe(n *node, e *bundle.Entry) error {
	e.Mode = n.stat.Mode & 0o777
	switch n.stat.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		e.Type, e.Modified = bundle.Dir, n.stat.Mtim.Nano() // programs find their newest checkpoint by mtime
	case unix.S_IFREG:
		e.Type, e.Size, e.Modified = bundle.File, n.stat.Size, n.stat.Mtim.Nano()
		e.Sparse = n.stat.Blocks*512+unpack.SparseFrom <= n.stat.Size
	case unix.S_IFLNK:
		var target [bundle.MaxPath]byte
		length, err := unix.Readlinkat(n.parent, n.name, target[:])
		if errors.Is(err, unix.EINVAL) { // no longer a symlink
			return nil
		}
		if err != nil {
			return n.failure("read the link", err)
		}
		e.Type, e.Target, e.Modified = bundle.Link, slices.Clone(target[:length]), n.stat.Mtim.Nano()
	}
	return nil
}

// namesOf returns the absolute paths by which a job may refer to its directory: dir itself, dir with
// symlinks resolved, and the path of --mirror.
func namesOf(dir, mirror string) []string {
	names := []string{dir}
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		names = append(names, resolved)
	}
	if mirror != "" && !slashpath.Within(dir, mirror) {
		names = append(names, mirror)
	}
	return names
}

// portableTarget makes a symlink target relative if it points into the job's directory, whose
// absolute paths are in names. The link may later be restored under a different path.
func portableTarget(link, target string, names []string) string {
	for _, dir := range names {
		below := strings.TrimLeft(strings.TrimPrefix(target, dir), "/")
		if !slashpath.Within(target, dir) || !filepath.IsLocal("./"+below) {
			continue
		}
		// Avoid filepath.Rel, which would wrongly collapse a ".." that follows a symlink.
		from, to := strings.Split(link, "/"), strings.FieldsFunc(below, func(c rune) bool { return c == '/' })
		for len(from) > 1 && len(to) > 0 && from[0] == to[0] {
			from, to = from[1:], to[1:]
		}
		relative := strings.Join(append(slices.Repeat([]string{".."}, len(from)-1), to...), "/")
		if len(relative) < bundle.MaxPath {
			return cmp.Or(relative, ".")
		}
	}
	return target
}

// Version identifies the results of a directory at one time, without reading their contents.
type Version struct {
	Selection
	Stamps string `json:"stamps"` // the SHA-256 of the paths and stamps of the results
}

// versionHash computes Version.Stamps.
type versionHash struct {
	hash   hash.Hash
	record []byte
}

func newVersionHash() *versionHash { return &versionHash{hash: sha256.New()} }

func (h *versionHash) add(f file) {
	h.record = f.stamp.appendTo(append(append(h.record[:0], f.Path...), 0))
	h.hash.Write(h.record)
}

func (h *versionHash) String() string { return bundle.Sum(h.hash.Sum(nil)).String() }

// versionOf returns the version that a directory has now.
func (d *Dirs) versionOf(ctx context.Context, dir string, s Selection) (Version, error) {
	stamps, err := hashStamps(d.results(ctx, dir, s))
	return Version{s, stamps}, err
}

// hashStamps hashes the paths and stamps of files, for Version.Stamps.
func hashStamps(files iter.Seq2[file, error]) (string, error) {
	h := newVersionHash()
	for f, err := range files {
		if err != nil {
			return "", err
		}
		h.add(f)
	}
	return h.String(), nil
}

// storedMark records which versions of a directory's results were uploaded. It is saved in the
// storedSuffix file. Stamps is empty for a part that was not uploaded.
type storedMark struct {
	Version         // covers the --results paths (model.PartPaths)
	Rest    Version `json:"rest,omitzero"`
	// Table is the lease table that recorded the versions. A restored backup may not contain them.
	Table Table `json:"table"`
}

func (m *storedMark) of(part model.Part) *Version {
	if part == model.PartRest {
		return &m.Rest
	}
	return &m.Version
}

// readMark returns dir's storedMark, or an empty one if it belongs to another lease table.
func (d *Dirs) readMark(dir string) (mark storedMark) {
	table := d.Table()
	data, err := os.ReadFile(originFile(dir) + storedSuffix)
	if err != nil || json.Unmarshal(data, &mark) != nil || mark.Table != table {
		return storedMark{Table: table}
	}
	return mark
}

// markStored records that one part of dir's results was uploaded at version v. Losing the mark only
// makes the host retain an earlier attempt's directory for longer.
func (d *Dirs) markStored(dir string, v Version) error {
	d.names.Lock() // both parts' uploads can finish concurrently
	defer d.names.Unlock()
	mark := d.readMark(dir)
	*mark.of(v.Part) = v
	data, err := json.Marshal(mark)
	if err != nil {
		return err
	}
	return os.WriteFile(originFile(dir)+storedSuffix, data, 0o600)
}

// isStored reports whether the current version of a part of dir's results was uploaded after the
// job ended. It rescans dir, because a later attempt, a hold or a copy job may have changed it. A
// part without a mark counts as not stored, even if it is empty.
func (d *Dirs) isStored(ctx context.Context, dir string, part model.Part) bool {
	mark := d.readMark(dir)
	if part == model.PartAll { // as an exception, an empty PartRest needs no mark
		empty := Version{Selection{Paths: mark.Paths, Part: model.PartRest}, newVersionHash().String()}
		return d.hasVersion(ctx, dir, mark.Version) && (d.hasVersion(ctx, dir, mark.Rest) || d.hasVersion(ctx, dir, empty))
	}
	return d.hasVersion(ctx, dir, *mark.of(part))
}

func (d *Dirs) hasVersion(ctx context.Context, dir string, v Version) bool {
	if v.Stamps == "" {
		return false
	}
	now, err := d.versionOf(ctx, dir, v.Selection)
	return err == nil && now.Stamps == v.Stamps
}
