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

	"golang.org/x/sys/unix"

	"rcd/internal/bundle"
	"rcd/internal/bundle/unpack"
	"rcd/model"
)

// A job's results are the entries that differ from its baseline, plus the job's own earlier results
// that the directory started with. Cache directories are excluded unless a result path points at or
// into them.

// Selection narrows the results of a directory. The zero value selects all.
type Selection struct {
	Paths []string   `json:"paths,omitempty"` // as in model.JobSpec.Results
	Part  model.Part `json:"part,omitempty"`
	Only  []string   `json:"only,omitempty"` // as in model.Layer
}

// covers reports whether entry is at or below one of paths. An empty list covers everything.
func covers(paths []string, entry string) bool {
	return len(paths) == 0 || slices.ContainsFunc(paths, func(p string) bool { return p == "." || bundle.Within(entry, p) })
}

// leadsTo reports whether a directory is one of some paths, or above one.
func leadsTo(dir string, paths []string) bool {
	return slices.ContainsFunc(paths, func(p string) bool { return bundle.Within(p, dir) })
}

const gitDir = ".git"

// cacheMarks are the files that mark their directory as a cache or a virtual environment.
var cacheMarks = [...]string{"CACHEDIR.TAG", "pyvenv.cfg"}

// Results yields the results of a job in the order of bundle.ComparePaths, each after the directories that lead
// to it. It reads as the user of the job, and follows no link. An error is last. It wraps fs.ErrNotExist
// if there is no directory, or fs.ErrPermission if the user cannot read a part of it.
func (d *Dirs) Results(ctx context.Context, j Job, s Selection) iter.Seq2[bundle.Entry, error] {
	return func(yield func(bundle.Entry, error) bool) {
		for f, err := range d.results(ctx, d.Path(j), s) {
			if !yield(f.Entry, err) {
				return
			}
		}
	}
}

// file is an entry of a directory.
type file struct {
	bundle.Entry // only Path, unless it is a result
	stamp        stamp
	result       bool
}

// results is Results for the path of a directory.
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
		base = withPushed{addMountPoints(addGiven(base, dir), dir), pushed}
		names, mirror := namesOf(dir), readOrigin(dir).Mirror
		if mirror != "" && !bundle.Within(dir, mirror) {
			names = append(names, mirror)
		}
		asUser(ctx, dir, func(ctx context.Context, emit func(file)) error {
			return walk(ctx, dir, &classifier{base: base, names: names, mirrors: mirror != "", Selection: s, emit: func(f file) {
				if f.result == results {
					emit(f)
				}
			}})
		})(yield)
	}
}

// classifier is the visitor of classify.
type classifier struct {
	Selection
	base    baseline
	names   []string // see namesOf
	mirrors bool     // the job has --mirror, and so may have a gitDir from rc
	emit    func(file)
	cache   string // the outermost cache above the current entry; "": none
	// pending are the innermost directories above the current entry, which are emitted if they contain a result.
	pending []file
}

// selects reports whether an entry is selected, and whether anything below it may be.
func (c *classifier) selects(n *node) (entry, contents bool) {
	named := n.isDir() && leadsTo(n.path, c.Paths)
	switch {
	case c.mirrors && n.path == gitDir && c.base.provenanceOf(n.path, stampOf(&n.stat)) != written:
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
		f.Target = []byte(portableTarget(n.path, string(f.Target), c.names))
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

// describe completes the entry of a node. A socket, a pipe, a device or a link that has vanished gets no type.
func describe(n *node, e *bundle.Entry) error {
	e.Mode = n.stat.Mode & 0o777
	switch n.stat.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		e.Type, e.Modified = bundle.Dir, n.stat.Mtim.Nano() // programs find their newest checkpoint by it
	case unix.S_IFREG:
		e.Type, e.Size, e.Modified = bundle.File, n.stat.Size, n.stat.Mtim.Nano()
		e.Sparse = n.stat.Blocks*512+unpack.SparseFrom <= n.stat.Size
	case unix.S_IFLNK:
		var target [bundle.MaxPath]byte
		length, err := unix.Readlinkat(n.parent, n.name, target[:])
		if errors.Is(err, unix.EINVAL) { // it is no link any more
			return nil
		}
		if err != nil {
			return n.failure("read the link", err)
		}
		e.Type, e.Target, e.Modified = bundle.Link, slices.Clone(target[:length]), n.stat.Mtim.Nano()
	}
	return nil
}

// namesOf returns the absolute paths under which a job sees its directory, also in a container.
func namesOf(dir string) []string {
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		return []string{dir, resolved}
	}
	return []string{dir}
}

// portableTarget makes a symlink target relative if it points into the job's directory, whose
// absolute paths are in names. The link may later be restored under a different path.
func portableTarget(link, target string, names []string) string {
	for _, dir := range names {
		below := strings.TrimLeft(strings.TrimPrefix(target, dir), "/")
		if !bundle.Within(target, dir) || !filepath.IsLocal("./"+below) {
			continue
		}
		// filepath.Rel would drop a ".." after another link.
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

// hashStamps returns Version.Stamps.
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

// storedMark is the content of the file with storedSuffix. A part that is not stored has no Stamps.
type storedMark struct {
	Version         // of model.PartPaths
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

// readMark returns what the present lease table has recorded of a directory.
func (d *Dirs) readMark(dir string) (mark storedMark) {
	table := d.Table()
	data, err := os.ReadFile(originFile(dir) + storedSuffix)
	if err != nil || json.Unmarshal(data, &mark) != nil || mark.Table != table {
		return storedMark{Table: table}
	}
	return mark
}

// markStored records that the cluster has a version of one part of the results of a directory. A mark that is
// lost only keeps the results on this host for longer.
func (d *Dirs) markStored(dir string, v Version) error {
	d.names.Lock() // both parts can end at once
	defer d.names.Unlock()
	mark := d.readMark(dir)
	*mark.of(v.Part) = v
	data, err := json.Marshal(mark)
	if err != nil {
		return err
	}
	return os.WriteFile(originFile(dir)+storedSuffix, data, 0o600)
}

// isStored reports whether the cluster has received a part of the results that a directory has now, after the end of
// its job. It lists them, because a later attempt, a hold or a copy may have changed them. A part without a mark is
// not stored, even if it is empty.
func (d *Dirs) isStored(ctx context.Context, dir string, part model.Part) bool {
	mark := d.readMark(dir)
	if part == model.PartAll { // here, an empty rest needs no mark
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
