package worktree

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"rcd/internal/text/textfile"
)

// walkers is the number of directories read concurrently. It is not tied to the CPU count, because
// network file systems are limited by latency.
const walkers = 16

// walker selects the files of a tree. Its paths are relative to the repository root, because ignore
// rules from directories above the tree also apply.
type walker struct {
	ctx     context.Context
	fail    context.CancelCauseFunc
	skip    int           // length of the prefix to strip to make a path relative to the tree
	slots   chan struct{} // semaphore for additional goroutines
	places  *places
	outputs map[string]bool // generated files to include; see ListWith

	mu         sync.Mutex // guards the following
	tree       *Tree
	gitFailure bool // a Git failure has already been added to tree.Notes
}

// scope holds the selection rules that a directory's contents inherit.
type scope struct {
	git      *repository // nil if Git is unavailable or does not apply
	ignore   *patterns   // rules from .gitignore files that Git does not read
	rcignore *patterns
	// fallback is the verdict for paths that no .rcignore rule matches. If it is unmatched, Git or
	// .gitignore decides.
	fallback  verdict
	excluded  bool    // .rcignore excludes the directory
	ignored   bool    // git ignores the directory
	foreign   bool    // inside a nested repository that is not a submodule
	secrecy   secrecy // the directory's credential classification
	requested bool    // .rcignore includes the directory, even its credentials
}

// child is a directory entry and its selection state.
type child struct {
	Entry    // Path is relative to the repository root
	isDir    bool
	isGit    bool    // its name is .git
	verdict  verdict // result of matching .rcignore
	tracked  bool
	ignored  bool // by git or .gitignore
	selected bool
	withheld bool // excluded as a credential
	children []child
}

func join(dir, name string) string {
	if dir == "" {
		return name
	}
	return dir + "/" + name
}

// walk scans t.Dir and fills in t with the selected files.
func walk(ctx context.Context, t *Tree, outputs map[string]bool) error {
	if err := checkNotEmbedded(t.Dir); err != nil {
		return err
	}
	revealUnmarked(t.Dir)
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	w := &walker{ctx: ctx, fail: fail, tree: t, slots: make(chan struct{}, walkers-1), places: findPlaces(), outputs: outputs}
	s, at := w.rootScope()
	t.prefix = at
	t.places = w.places
	s.secrecy = w.places.inherited([]string{t.Dir})
	if s.git != nil {
		t.Commit = s.git.commit
	}
	children, err := w.visit(at, s, nil)
	if s.git != nil {
		_ = s.git.stopChecker() // all replies were read, so the exit status is irrelevant
	}
	if err != nil {
		return readError(".", err).Err
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	t.Entries = w.flatten(make([]Entry, 0, count(children)), children)
	return nil
}

// rootScope returns the rules that the tree inherits from its parent directories, and the tree's
// path within its repository.
func (w *walker) rootScope() (s scope, at string) {
	top := w.tree.Dir
	for ; !hasGit(top); top = filepath.Dir(top) {
		if top == filepath.Dir(top) {
			return scope{}, ""
		}
		at = strings.TrimSuffix(filepath.Base(top)+"/"+at, "/")
	}
	if at != "" {
		w.skip = len(at) + 1
	}
	if s.git = w.openRepository(at); s.git != nil {
		s.git.top, s.git.skip = top, 0
	}
	s = w.withExcludes(s, top, "")
	above := ""
	for name := range strings.FieldsFuncSeq(at, func(r rune) bool { return r == '/' }) {
		s = w.withPatterns(s, filepath.Join(top, above), above, ".gitignore")
		s = w.withPatterns(s, filepath.Join(top, above), above, ".rcignore")
		above = join(above, name)
	}
	// The user may explicitly sync an ignored directory, such as downloaded results. Drop the
	// inherited rules in that case, since they would exclude everything.
	if s.rcignore.removesPath(at) {
		s.rcignore = nil
	}
	if s.ignore.removesPath(at) {
		return scope{}, at
	}
	if s.git != nil && at != "" && len(s.git.tracked) == 0 {
		if ignored, err := s.git.ignores(w.ctx, []string{at}); err != nil {
			w.fail(err)
		} else if ignored[0] {
			_ = s.git.stopChecker() // the reply was read, so the exit status is irrelevant
			return scope{}, at
		}
	}
	return s, at
}

// openRepository opens the repository for the directory at, or returns nil. Only the first Git
// failure is reported to the user.
func (w *walker) openRepository(at string) *repository {
	r, err := openRepository(w.ctx, w.full(at), at, w.tree.volumeExcludes(w.full(at)))
	if err != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		if !w.gitFailure {
			w.tree.Notes = append(w.tree.Notes, fmt.Sprintf("using only .gitignore and .rcignore to filter %q, because %v", w.full(at), err))
		}
		w.gitFailure = true
	}
	return r
}

// relative converts a repository-relative path to a tree-relative path.
func (w *walker) relative(at string) string { return at[min(w.skip, len(at)):] }

func (w *walker) full(at string) string { return w.tree.full(w.relative(at)) }

// withPatterns returns s extended by the ignore file name in dir. at is the repository-relative
// path of dir. An unusable file fails the walk, which would otherwise select what the file excludes.
func (w *walker) withPatterns(s scope, dir, at, name string) scope {
	file := filepath.Join(dir, name)
	data, err := readPatterns(file)
	if relative, err := filepath.Rel(w.tree.Dir, file); err == nil {
		file = filepath.ToSlash(relative)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist): // it was deleted during the walk
		return s
	case err != nil && name == ".gitignore" && s.git != nil: // git reads it
		return s
	case err != nil:
	case name == ".rcignore":
		data, err = parseRcignore(data)
	default:
		err = checkGitignore(data)
	}
	switch {
	case err != nil:
		w.fail(readError(file, err))
	case name == ".rcignore":
		s.rcignore = s.rcignore.with(data, at)
	// Match the rules here if Git cannot, as with the UTF-16 files that PowerShell writes.
	case s.git == nil, s.ignore != nil, gitMisreads(data):
		s.ignore = s.ignore.with(data, at)
	}
	return s
}

// withExcludes is withPatterns for info/exclude of the work tree at top.
func (w *walker) withExcludes(s scope, top, at string) scope {
	file := excludeFile(top)
	data, _ := readPatterns(file) // git also continues without it
	err := checkGitignore(data)
	if textfile.IsUTF16(data) { // hideFromGit appends UTF-8
		err = &textfile.Error{Line: 1, What: "the file is UTF-16, which git does not read; save it as UTF-8"}
	}
	switch {
	case err != nil:
		w.fail(readError(filepath.ToSlash(file), err))
	case s.git == nil, gitMisreads(data):
		s.ignore = s.ignore.with(data, at)
	}
	return s
}

func (w *walker) note(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tree.Notes = append(w.tree.Notes, fmt.Sprintf(format, args...))
}

// unread records that a file is unreadable, unless it was deleted during the walk.
func (w *walker) unread(name string, err error) {
	if !errors.Is(err, fs.ErrNotExist) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.tree.Unread = append(w.tree.Unread, readError(name, err))
	}
}

// visit recursively scans a directory and returns its children. It fails only if it cannot list
// that directory; read errors below it are recorded in the tree. self is the directory's own entry,
// or nil for the root; visit deselects it if it is an environment.
func (w *walker) visit(at string, s scope, self *child) ([]child, error) {
	isRoot := self == nil
	if w.ctx.Err() != nil {
		return nil, nil
	}
	dir, err := openDir(w.full(at))
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Close() }() // read-only, so no data can be lost
	found, err := dir.ReadDir(-1)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(found, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	has := func(name string) bool {
		_, ok := slices.BinarySearchFunc(found, name, func(e fs.DirEntry, name string) int { return strings.Compare(e.Name(), name) })
		return ok
	}
	// A submodule or nested repository has its own tracked files and ignore rules.
	if !isRoot && s.fallback == unmatched && has(gitDir) {
		if inner := w.openRepository(at); inner != nil {
			defer func() { _ = inner.stopChecker() }() // all replies were read, so the exit status is irrelevant
			inner.top, inner.skip = dir.Name(), len(at)+1
			if s.git == nil || !s.git.tracked[at] {
				inner.outer, s.foreign = s.git, true
			}
			s.git = inner
			s = w.withExcludes(s, dir.Name(), at)
		}
	}
	for _, name := range []string{".gitignore", ".rcignore"} {
		if has(name) {
			s = w.withPatterns(s, dir.Name(), at, name)
		}
	}
	if isRoot || has(".rcignore") {
		w.mu.Lock()
		w.tree.rcignores[path.Clean(w.relative(at))] = s.rcignore
		w.mu.Unlock()
	}
	if !isRoot {
		if mark := w.environmentMark(self, s, found); mark != "" {
			w.recordEnvironment(at, mark, s)
			self.selected, s.fallback = false, removed
			if !s.rcignore.leadsInto(at) {
				return nil, nil
			}
		}
	}
	children := make([]child, len(found))
	for i, f := range found {
		c := &children[i]
		c.isGit, c.isDir, c.Path = f.Name() == gitDir, f.IsDir(), join(at, f.Name())
		c.verdict, c.tracked = s.rcignore.match(c.Path, c.isDir), s.git.tracks(c.Path)
	}
	w.markIgnored(children, s)
	var wg sync.WaitGroup
	for i := range children {
		w.visitChild(dir, &children[i], s, &wg)
	}
	_ = dir.Close() // close before waiting, so that a wide tree uses few file descriptors
	wg.Wait()
	w.account(children, s)
	return children, nil
}

// markIgnored marks the untracked children that Git's rules ignore. It skips children whose
// selection .rcignore has already settled.
func (w *walker) markIgnored(children []child, s scope) {
	var open []*child
	var names []string
	for i := range children {
		switch c := &children[i]; {
		case c.isGit:
			c.ignored = true
		case c.tracked, c.verdict == removed, c.verdict == unmatched && s.fallback != unmatched:
		case s.ignore.match(c.Path, c.isDir) == removed, c.isDir && IsFetched(w.full(c.Path)):
			c.ignored = true
		case s.git != nil:
			open, names = append(open, c), append(names, c.Path)
		}
	}
	for r := s.git; r != nil && len(open) > 0; r = r.outer {
		ignored, err := r.ignores(w.ctx, names)
		if err != nil {
			w.fail(err)
			return
		}
		for i, c := range open {
			c.ignored = c.ignored || ignored[i]
		}
	}
}

// decide returns whether c is uploaded, and the fallback verdict that its contents inherit.
func (c *child) decide(fallback verdict) (selected bool, below verdict) {
	switch {
	case c.verdict == removed:
		return false, removed
	case c.verdict == added && (fallback != removed || c.ignored), c.verdict == restored && c.ignored:
		return true, added
	case c.verdict != unmatched && fallback == added:
		return true, added
	case c.verdict != unmatched: // the rule only cancels an earlier .rcignore exclusion
		return true, unmatched
	case c.ignored, fallback == removed:
		return false, removed
	}
	return true, fallback
}

// visitChild decides whether to select c and reads its metadata. If c is a directory, its contents
// are ready only after wg.Wait. Clearing c.Path drops c without counting it as ignored.
func (w *walker) visitChild(dir *os.File, c *child, s scope, wg *sync.WaitGroup) {
	if w.isRecord(c) || w.tree.InVolume(w.relative(c.Path)) {
		c.Path = ""
		return
	}
	c.selected, s.fallback = c.decide(s.fallback)
	if c.verdict != unmatched {
		s.excluded = c.verdict == removed
	}
	s.ignored = s.ignored || c.ignored
	c.Tracked, c.Ignored = c.tracked, s.ignored
	if !c.selected && !s.excluded && w.mirrors(c) {
		c.selected, c.Mirrored = true, true
	}
	// An excluded directory must still be searched if .rcignore may include something inside it.
	if !c.selected && (!c.isDir || !s.rcignore.leadsInto(c.Path)) {
		return
	}
	var err error
	if c.Mode, c.Stamp, err = lstat(dir, path.Base(c.Path)); err == nil && c.Mode.Type() == fs.ModeSymlink {
		c.Target, err = os.Readlink(w.full(c.Path))
		c.Target = filepath.ToSlash(c.Target)
	}
	switch {
	case err != nil:
		w.unread(w.relative(c.Path), err)
		c.Path, c.selected = "", false
	case c.Mode.Type() == fs.ModeIrregular:
		w.note("skipped %q: a device, a pipe or a socket", w.relative(c.Path))
		c.Path, c.selected = "", false
	case c.Mode.IsRegular():
		w.withholdCredentials(c, s)
	case c.Mode.IsDir():
		s = w.withholdCredentials(c, s)
		if !c.withheld {
			w.startVisit(c, s, wg)
		}
	}
}

// startVisit scans a directory in a new goroutine, or inline if the concurrency limit is reached.
func (w *walker) startVisit(c *child, s scope, wg *sync.WaitGroup) {
	visit := func() {
		var err error
		// A directory that .rcignore excludes need not be readable, even if "!**/name" searches it.
		if c.children, err = w.visit(c.Path, s, c); err != nil && (c.selected || c.verdict != removed) {
			w.unread(w.relative(c.Path), err)
		}
		c.selected = c.selected || slices.ContainsFunc(c.children, func(c child) bool { return c.selected })
		c.Mirrored = c.Mirrored && !slices.ContainsFunc(c.children, func(c child) bool { return c.selected && !c.Mirrored })
	}
	select {
	case w.slots <- struct{}{}:
		wg.Go(func() {
			visit()
			<-w.slots
		})
	default:
		visit()
	}
}

// account records where the selection differs from the commit: excluded tracked files, and selected
// untracked files.
func (w *walker) account(children []child, s scope) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range children {
		switch c := &children[i]; {
		case !c.selected && c.tracked:
			w.tree.removed[w.relative(c.Path)] = true
		case !c.selected || c.isDir: // only selected files can count as untracked
		case !c.ignored && s.fallback == unmatched && (!c.tracked || s.foreign):
			w.tree.untracked = true
		}
	}
}

func count(children []child) int {
	n := len(children)
	for i := range children {
		n += count(children[i].children)
	}
	return n
}

// flatten appends the selected children to entries, and counts the ignored ones.
func (w *walker) flatten(entries []Entry, children []child) []Entry {
	for i := range children {
		switch c := &children[i]; {
		case c.selected:
			c.Path = w.relative(c.Path)
			entries = w.flatten(append(entries, c.Entry), c.children)
		case c.Path != "" && !c.isGit && !c.withheld:
			w.tree.Ignored++
			w.tree.Left = append(w.tree.Left, w.relative(c.Path))
		case c.Path != "":
			w.tree.Private = append(w.tree.Private, w.relative(c.Path))
		}
	}
	return entries
}
