package pack

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/files/bundle"
	"rcd/internal/files/worktree"
)

const (
	// attempts is how many times Tree tries to take a snapshot while files keep changing.
	attempts = 4
	// maxCached limits the file data that a snapshot holds in memory. Only files changed within
	// cachedAge are cached, because they are likely to change again during the upload.
	maxCached = 32 << 20
	cachedAge = time.Minute
)

var (
	// ErrChanged means that a file changed after it was listed. Taking a new snapshot may succeed.
	ErrChanged = errors.New("changed while it was read")
	// ErrTooLarge means that a tree exceeds the bundle limits. It is detected before reading files.
	ErrTooLarge = errors.New("too large for a bundle")
)

// Options configures Tree. All fields are optional.
type Options struct {
	// IndexDir stores the checksum indexes of all projects, and is created if needed. If it is
	// empty, every file is read.
	IndexDir string
	// List selects the files. It defaults to worktree.List.
	List func(ctx context.Context, dir string) (*worktree.Tree, error)
	// Check is called with the file count and total size before any file is read. An error aborts
	// Tree.
	Check func(files, bytes int64) error
	// Progress is called with the bytes read so far and the total to read. Calls are serialized and
	// must not block.
	Progress func(done, total int64)
	// Note receives messages for the user, before Tree returns a snapshot.
	Note func(line string)
}

// Snapshot is a bundle that represents a directory at one point in time.
type Snapshot struct {
	Manifest []byte
	ID       bundle.Sum
	// Files, Bytes, Ignored, Commit and Modified are copied from worktree.Tree.
	Files, Bytes, Ignored int64
	Commit                string
	Modified              bool

	tree      *worktree.Tree
	indexFile string
	cached    map[bundle.Sum][]byte // all lists, and some data
	data      map[bundle.Sum]*piece
}

// Tree makes a snapshot of the files that worktree.List selects in dir. The same files with the same times always
// give the same ID. The error can be a *worktree.ReadError, or wrap ErrChanged or ErrTooLarge.
func Tree(ctx context.Context, dir string, o Options) (*Snapshot, error) {
	p := &packer{Options: o, grown: map[string]int{}, cached: map[bundle.Sum][]byte{}}
	defer func() { p.known.replace(p.indexFile, p.stored) }()
	if p.List == nil {
		p.List = worktree.List
	}
	for p.attempt = 1; ; p.attempt++ {
		tree, err := p.List(ctx, dir)
		if err != nil {
			return nil, err
		}
		s, err := p.snapshot(ctx, tree)
		if errors.Is(err, ErrChanged) && p.attempt < attempts {
			continue
		}
		if errors.Is(err, ErrChanged) {
			err = fmt.Errorf("%w; stop the program that writes it, or exclude it in .rcignore", err)
		}
		if err == nil && o.Note != nil {
			for _, line := range tree.Notes {
				o.Note(line)
			}
		}
		return s, err
	}
}

// Listed returns the files of the snapshot. The caller must not change them.
func (s *Snapshot) Listed() *worktree.Tree { return s.tree }

// Object returns the manifest, list or data object with the given checksum. The caller must not
// modify it. Most data is reread from disk, and the error wraps ErrChanged if the files have
// changed since the snapshot. It is safe for concurrent use.
func (s *Snapshot) Object(sum bundle.Sum) ([]byte, error) {
	if sum == s.ID {
		return s.Manifest, nil
	}
	if object, ok := s.cached[sum]; ok {
		return object, nil
	}
	p, ok := s.data[sum]
	if !ok {
		return nil, fmt.Errorf("bundle %s has no object %s", s.ID, sum)
	}
	object := make([]byte, p.size)
	var changed *worktree.Entry
	if err := p.read(s.tree, object, func(e *worktree.Entry, _ worktree.Stamp) { changed = e }); err != nil {
		return nil, err
	}
	if bundle.SumOf(object) == sum {
		return object, nil
	}
	// The contents can change without a new stamp, for example through mmap.
	if changed == nil {
		_ = os.Remove(s.indexFile) // otherwise later snapshots would reuse the stale checksum
		return nil, fmt.Errorf("%q or a file after it %w", p.files[0].Path, ErrChanged)
	}
	return nil, changedError(changed)
}

func changedError(e *worktree.Entry) error { return fmt.Errorf("%q %w", e.Path, ErrChanged) }

// read fills buf with the piece's data, and calls differs for each file whose stamp has changed
// since it was listed.
func (p *piece) read(tree *worktree.Tree, buf []byte, differs func(*worktree.Entry, worktree.Stamp)) error {
	for _, e := range p.files {
		n := min(e.Size, int64(len(buf)))
		now, err := tree.ReadAt(e, buf[:n], p.offset)
		if errors.Is(err, fs.ErrNotExist) {
			return changedError(e)
		}
		if err != nil {
			return err
		}
		if now != e.Stamp {
			differs(e, now)
		}
		buf = buf[n:]
	}
	return nil
}

// packer holds the state that one call to Tree carries across its attempts.
type packer struct {
	Options
	attempt   int
	indexFile string
	stored    index // the index as loaded from disk

	mu          sync.Mutex // guards the following, and calls of Progress
	known       index
	cached      map[bundle.Sum][]byte
	cachedBytes int64
	grown       map[string]int // the first attempt during which a file grew
}

// snapshot makes one attempt to pack a freshly listed tree.
func (p *packer) snapshot(ctx context.Context, tree *worktree.Tree) (*Snapshot, error) {
	p.leaveOutIndexes(tree)
	if err := p.check(tree); err != nil {
		return nil, err
	}
	if p.stored == nil {
		p.indexFile = indexFile(p.IndexDir, tree.Dir)
		p.stored = readIndex(p.indexFile)
		p.known = maps.Clone(p.stored)
	}
	lists, pieces := listPieces(tree.Entries), dataPieces(tree.Entries)
	if n := len(lists) + len(pieces); n > bundle.MaxObjects {
		return nil, fmt.Errorf("the files are %w: they need %d objects, and the limit is %d", ErrTooLarge, n, bundle.MaxObjects)
	}
	m := bundle.Manifest{Lists: make([]bundle.Ref, len(lists)), Data: make([]bundle.Ref, len(pieces))}
	encoded, keys := make([][]byte, len(lists)), make([]bundle.Sum, len(pieces))
	parallel(len(lists)+len(pieces), func(_, i int) {
		if i < len(lists) {
			encoded[i] = encodeList(lists[i])
			m.Lists[i] = bundle.Ref{Sum: bundle.SumOf(encoded[i]), Size: int64(len(encoded[i]))}
		} else {
			keys[i-len(lists)] = pieces[i-len(lists)].key()
		}
	})
	s := &Snapshot{
		Files: tree.Files, Bytes: tree.Bytes, Ignored: tree.Ignored, Commit: tree.Commit,
		tree: tree, indexFile: p.indexFile, cached: p.cached, data: map[bundle.Sum]*piece{},
	}
	// Ask Git for uncommitted changes in parallel with hashing. If all data is already in the
	// index, the previous answer may be reusable instead.
	unknown := slices.ContainsFunc(keys, func(key bundle.Sum) bool { _, ok := p.known[key]; return !ok })
	var wg sync.WaitGroup
	if unknown {
		wg.Go(func() { s.Modified = tree.Modified(ctx) })
	}
	err := p.hash(ctx, tree, pieces, keys, m.Data)
	wg.Wait()
	if err != nil {
		return nil, err
	}
	s.Manifest = m.Encode()
	s.ID = bundle.SumOf(s.Manifest)
	// The index caches Git's answer as an extra entry that maps the answer and commit to the bundle
	// ID.
	clean, modified := bundle.SumOf([]byte("clean "+tree.Commit)), bundle.SumOf([]byte("modified "+tree.Commit))
	if !unknown && p.known[clean] != s.ID {
		s.Modified = p.known[modified] == s.ID || tree.Modified(ctx)
	}
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	// Rebuild the index from this snapshot, dropping obsolete entries.
	current := index{clean: s.ID}
	if s.Modified {
		current = index{modified: s.ID}
	}
	for i, ref := range m.Data {
		s.data[ref.Sum] = &pieces[i]
		if sum, ok := p.known[keys[i]]; ok {
			current[keys[i]] = sum
		}
	}
	for i, ref := range m.Lists {
		s.cached[ref.Sum] = encoded[i]
	}
	p.known = current
	return s, nil
}

// leaveOutIndexes excludes the index files if IndexDir is inside the tree. Otherwise each snapshot
// would change the tree.
func (p *packer) leaveOutIndexes(tree *worktree.Tree) {
	dir, err := filepath.EvalSymlinks(p.IndexDir)
	if err == nil {
		dir, err = filepath.Rel(tree.Dir, dir)
	}
	if err != nil || !filepath.IsLocal(dir) {
		return
	}
	prefix := strings.TrimPrefix(filepath.ToSlash(dir)+"/", "./")
	tree.Entries = slices.DeleteFunc(tree.Entries, func(e worktree.Entry) bool {
		isIndex := e.Mode.IsRegular() && strings.HasPrefix(e.Path, prefix) && strings.HasSuffix(e.Path, indexSuffix)
		if isIndex {
			tree.Files, tree.Bytes = tree.Files-1, tree.Bytes-e.Size
		}
		return isIndex
	})
}

// check returns an error if the tree has unreadable files or exceeds a limit.
func (p *packer) check(tree *worktree.Tree) error {
	if len(tree.Unread) > 0 {
		return tree.Unread[0]
	}
	if p.Check != nil {
		if err := p.Check(tree.Files, tree.Bytes); err != nil {
			return err
		}
	}
	if limit := int64(bundle.MaxObjects * bundle.MaxObject); tree.Bytes > limit {
		return fmt.Errorf("the files are %w: they have %d bytes, and the limit is %d", ErrTooLarge, tree.Bytes, limit)
	}
	for i := range tree.Entries {
		if e := &tree.Entries[i]; max(len(e.Path), len(e.Target)) > bundle.MaxPath {
			return fmt.Errorf("the path %.80q... has more than %d bytes; exclude it in .rcignore", e.Path, bundle.MaxPath)
		}
	}
	return nil
}

// hash fills refs with each piece's checksum and size. It reads only pieces that are missing from
// the index, and adds them to the index.
func (p *packer) hash(ctx context.Context, tree *worktree.Tree, pieces []piece, keys []bundle.Sum, refs []bundle.Ref) error {
	var todo []int
	var done, total int64
	for i := range pieces {
		sum, ok := p.known[keys[i]]
		refs[i] = bundle.Ref{Sum: sum, Size: pieces[i].size}
		if !ok {
			todo, total = append(todo, i), total+pieces[i].size
		}
	}
	if len(todo) == 0 {
		return nil
	}
	// Let the file system clock advance, so that any write from now on changes the file's stamp.
	time.Sleep(tick - time.Since(tree.At))
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	// Keep hashing after finding a changed file, so that the next attempt has little left to read.
	var changed error
	buffers := make([][]byte, runtime.NumCPU())
	parallel(len(todo), func(worker, n int) {
		if ctx.Err() != nil {
			return
		}
		i, stable := todo[n], true
		buffers[worker] = slices.Grow(buffers[worker][:0], int(pieces[i].size))
		object := buffers[worker][:pieces[i].size]
		var differs error
		err := pieces[i].read(tree, object, func(e *worktree.Entry, now worktree.Stamp) {
			stable = false
			if !p.acceptGrowth(tree, e, now) {
				differs = changedError(e)
			}
		})
		if errors.Is(err, ErrChanged) {
			differs = err
		} else if err != nil {
			fail(err)
			return
		}
		refs[i].Sum = bundle.SumOf(object)
		p.mu.Lock()
		defer p.mu.Unlock()
		if differs != nil {
			changed = differs
		} else if stable && !pieces[i].isRacy(tree.At) {
			p.known[keys[i]] = refs[i].Sum
		}
		recent := func(e *worktree.Entry) bool { return tree.At.Sub(time.Unix(0, e.Changed)) < cachedAge }
		if differs == nil && p.cachedBytes+pieces[i].size <= maxCached && slices.ContainsFunc(pieces[i].files, recent) {
			p.cached[refs[i].Sum] = slices.Clone(object)
			p.cachedBytes += pieces[i].size
		}
		done += pieces[i].size
		if p.Progress != nil {
			p.Progress(done, total)
		}
	})
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return changed
}

// acceptGrowth reports whether a file that grew since it was listed may be uploaded at its listed
// size. That suits a log file, but would truncate a source file that was just saved. To tell them
// apart, the file must also have grown during an earlier attempt.
func (p *packer) acceptGrowth(tree *worktree.Tree, e *worktree.Entry, now worktree.Stamp) bool {
	if now.Inode != e.Inode || now.Size <= e.Size {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.grown[e.Path] == 0 {
		p.grown[e.Path] = p.attempt
	}
	if p.grown[e.Path] == p.attempt {
		return false
	}
	if note := fmt.Sprintf("%q is growing, and the job gets its first %d bytes", e.Path, e.Size); !slices.Contains(tree.Notes, note) {
		tree.Notes = append(tree.Notes, note)
	}
	return true
}

// parallel calls do for each number below n, with one worker for each CPU.
func parallel(n int, do func(worker, i int)) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for worker := range min(n, runtime.GOMAXPROCS(0), runtime.NumCPU()) {
		wg.Go(func() {
			for i := next.Add(1); i <= int64(n); i = next.Add(1) {
				do(worker, int(i-1))
			}
		})
	}
	wg.Wait()
}
