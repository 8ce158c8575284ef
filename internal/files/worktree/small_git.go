package worktree

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rcd/internal/jobenv/packagelist"
)

const (
	// maxCommits limits the uploaded history to about 5 MB. A longer history is reduced to HEAD.
	maxCommits = 20_000
	// maxBlob is the size limit for uploading an edited file's committed version. For larger files,
	// git diff fails in the job.
	maxBlob = 10 << 20
)

// smallGit builds a minimal .git directory, so that Git reports the correct commit and uncommitted
// changes inside a job. After the first error, which is stored in err, run does nothing.
type smallGit struct {
	ctx     context.Context
	tree    *Tree
	top     string // root of the real repository
	temp    string // scratch directory
	own     ownGit
	files   map[string][]byte // generated files, by path relative to .git
	objects []string
	ignored func() map[string]bool // listIgnored, cached
	err     error
}

// AddGit adds a minimal .git to the tree, omitting remotes, hooks and the blobs of unchanged files.
// It does nothing if the tree already includes .git, has no commit, or excludes .git in .rcignore.
// It never modifies the real repository. Call it once Entries is final.
func (t *Tree) AddGit(ctx context.Context) error {
	at, found := t.search(gitDir)
	if found || t.Commit == "" || t.Excludes(gitDir, true) {
		return nil
	}
	temp, err := os.MkdirTemp("", "rc-git-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(temp) }()
	g := &smallGit{ctx: ctx, tree: t, top: filepath.Join(t.Dir, t.wayUp()), temp: temp, files: map[string][]byte{}}
	g.ignored = sync.OnceValue(g.listIgnored)
	g.own = g.findOwn()
	// The history takes many short git commands, which can run while git checks the files.
	history := &smallGit{ctx: ctx, tree: t, top: g.top, own: g.own, temp: filepath.Join(temp, "unused"), files: map[string][]byte{}}
	var wg sync.WaitGroup
	wg.Go(func() {
		history.addHistory()
		history.addSettings()
	})
	g.addIndex()
	wg.Wait()
	g.err = cmp.Or(g.err, history.err)
	maps.Copy(g.files, history.files)
	g.addPack("git-history", append(history.objects, g.objects...))
	if g.err != nil {
		return g.err
	}
	entries := g.entries()
	for _, e := range entries {
		t.Bytes += e.Size
	}
	t.Entries = slices.Insert(t.Entries, at, entries...)
	return nil
}

// Project returns an identifier for the project that is the same in all of its Git worktrees.
func (t *Tree) Project(ctx context.Context) string {
	common, err := runGit(ctx, t.Dir, "rev-parse", "--git-common-dir")
	if common = strings.TrimSpace(common); !filepath.IsAbs(common) {
		common = filepath.Join(t.Dir, common)
	}
	if err != nil {
		return t.Dir
	}
	if t.prefix == "" && !hasGit(t.Dir) {
		return t.Dir
	}
	return filepath.Join(common, t.prefix)
}

func comparePaths(a, b string) int {
	return slices.Compare(strings.Split(a, "/"), strings.Split(b, "/"))
}

// wayUp returns the relative path from the tree to its repository root, such as "../../".
func (t *Tree) wayUp() string { return strings.Repeat("../", strings.Count(join(t.prefix, ""), "/")) }

// run runs git against the temporary index with input on stdin, and returns its stdout. It records
// a failure in g.err.
func (g *smallGit) run(input string, args ...string) string {
	if g.err != nil {
		return ""
	}
	var settings []string
	for _, s := range []string{"core.splitIndex=false", "core.untrackedCache=false", "core.sparseCheckout=false", "core.fsync=none", "core.hooksPath=" + g.temp} {
		settings = append(settings, "-c", s)
	}
	var stderr bytes.Buffer
	cmd := gitCommand(g.ctx, g.top, append(settings, args...)...)
	cmd.Env = append(cmd.Env, "GIT_INDEX_FILE="+g.indexFile())
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	g.err = gitError(err, &stderr)
	return string(out)
}

// find returns the trimmed output of a git query. It ignores failure, which means "not found".
func (g *smallGit) find(args ...string) string {
	out, _ := runGit(g.ctx, g.top, args...)
	return strings.TrimSpace(out)
}

// ownGit describes the real repository.
type ownGit struct {
	root           string // the ID of the commit's tree
	index, shallow string // the paths of these files
}

func (g *smallGit) findOwn() ownGit {
	out := g.find("rev-parse", g.tree.Commit+"^{tree}", "--git-path", "index", "--git-path", "shallow")
	root, paths, _ := strings.Cut(out, "\n")
	indexDir, shallow, _ := strings.Cut(paths, "/index\n") // a path can contain line breaks
	fromTop := func(file string) string {
		if filepath.IsAbs(file) {
			return file
		}
		return filepath.Join(g.top, file)
	}
	return ownGit{root: root, index: fromTop(indexDir + "/index"), shallow: fromTop(shallow)}
}

// addHistory adds HEAD, the nearest tags and the commits that git describe counts.
func (g *smallGit) addHistory() {
	head := g.tree.Commit
	g.files["HEAD"] = []byte(head + "\n")
	if branch := g.find("symbolic-ref", "-q", "HEAD"); branch != "" {
		g.files["HEAD"], g.files[branch] = []byte("ref: "+branch+"\n"), g.files["HEAD"]
	}
	var tags, forks []string
	for _, kind := range [][]string{{"--tags"}, {}, {"--tags", "--match", "*[0-9]*"}} { // the last is for setuptools-scm
		tag := g.find(slices.Concat([]string{"describe", "--abbrev=0"}, kind, []string{head})...)
		if tag == "" && tags == nil { // the other kinds are subsets of the first
			break
		}
		if ref := "refs/tags/" + tag; tag != "" && !slices.Contains(tags, ref) {
			_, ends, _ := g.commits("^" + ref)
			tags, forks = append(tags, ref), append(append(forks, ref), ends...)
		}
	}
	// Extend the history until every branch merged after a tag reaches an ancestor of that tag.
	// Otherwise git describe would count too many commits.
	var since []string
	if forks != nil {
		if base := g.find(append([]string{"merge-base", "--octopus"}, forks...)...); base != "" {
			since = []string{"^" + base}
		}
	}
	commits, ends, roots := g.commits(since...)
	if len(commits) > maxCommits {
		commits, tags = nil, nil
	}
	if len(commits) == 0 {
		ends = []string{head}
	}
	for _, ref := range tags {
		g.files[ref] = []byte(g.run("", "rev-parse", ref))
		g.objects = append(g.objects, strings.TrimSpace(string(g.files[ref])))
	}
	g.objects = slices.Concat(g.objects, commits, ends)
	if len(commits) > 0 {
		g.addOldestTrees(append(roots, ends...))
	}
	shallow, _ := os.ReadFile(g.own.shallow) // exists only in shallow clones
	if ends = append(ends, strings.Fields(string(shallow))...); len(ends) > 0 {
		g.files["shallow"] = []byte(strings.Join(ends, "\n") + "\n")
	}
}

// addOldestTrees adds the trees of the commits at which the history begins. git log reads them for
// --simplify-by-decoration, which uv-dynamic-versioning and Poetry's equivalent use to find tags.
func (g *smallGit) addOldestTrees(commits []string) {
	args := []string{"rev-list", "--no-walk", "--objects", "--no-object-names", "--filter=blob:none", "--missing=allow-any"}
	trees := g.cached("git-oldest-trees", strings.Join(commits, " "), func() []byte {
		out, err := runGit(g.ctx, g.top, append(args, commits...)...)
		if err != nil { // the trees are optional, but a partial list must not be cached
			return nil
		}
		return []byte(out)
	})
	g.objects = append(g.objects, strings.Fields(string(trees))...)
}

// commits returns the commits from HEAD back to limit, the boundary commits just beyond them, and
// those of the former that have no parents.
func (g *smallGit) commits(limit ...string) (commits, ends, roots []string) {
	args := append([]string{"rev-list", "--boundary", "--parents", fmt.Sprint("--max-count=", maxCommits+1), g.tree.Commit}, limit...)
	for line := range strings.Lines(g.run("", args...)) {
		id, _, hasParents := strings.Cut(strings.TrimSpace(line), " ")
		if end, isEnd := strings.CutPrefix(id, "-"); isEnd {
			ends = append(ends, end)
			continue
		}
		commits = append(commits, id)
		if !hasParents {
			roots = append(roots, id)
		}
	}
	return commits, ends, roots
}

// addIndex adds HEAD's trees, an index with the timestamps of unchanged files, and the committed
// versions of changed files.
func (g *smallGit) addIndex() {
	differs := g.prepareIndex()
	sent := make(map[string]bool, len(g.tree.Entries))
	for _, e := range g.tree.Entries {
		name := join(g.tree.prefix, e.Path)
		sent[name] = true
		if differs[name] && e.Mode.IsRegular() {
			g.tree.edited = true
		}
		if e.NotBefore > e.Modified || e.Target != "" {
			differs[name] = true
		}
	}
	var skipped, blobs strings.Builder
	root := g.own.root
	g.objects = append(g.objects, root)
	listing := g.cached("git-tree", root, func() []byte { return []byte(g.run("", "ls-tree", "-rtz", root)) })
	for line := range strings.SplitSeq(string(listing), "\x00") {
		about, name, _ := strings.Cut(line, "\t") // about is "MODE KIND ID"
		_, object, _ := strings.Cut(about, " ")
		switch kind, id, _ := strings.Cut(object, " "); {
		case id == "":
		case kind == "tree":
			g.objects = append(g.objects, id)
		case !sent[name] && (!differs[name] || g.leavesOut(name)), differs[name] && g.mayBeSecret(name):
			skipped.WriteString(name + "\x00")
		case kind == "blob" && differs[name]:
			blobs.WriteString(id + "\n")
		}
	}
	if blobs.Len() > 0 {
		g.addBlobs(blobs.String())
	}
	if skipped.Len() > 0 {
		g.run(skipped.String(), "update-index", "--skip-worktree", "-z", "--stdin")
	}
	g.addFile("index", g.indexFile())
}

// addBlobs adds the listed blobs, except for large ones. They have their own pack, so that editing
// another file does not change the pack with the history.
func (g *smallGit) addBlobs(list string) {
	var small []string
	for line := range strings.Lines(g.run(list, "cat-file", "--batch-check=%(objectname) %(objectsize)")) {
		id, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		if size, err := strconv.Atoi(text); err == nil && size <= maxBlob {
			small = append(small, id)
		}
	}
	g.addPack("git-blobs", small)
}

// leavesOut reports whether a committed file is excluded from the upload, rather than just deleted.
func (g *smallGit) leavesOut(tracked string) bool {
	name, inside := strings.CutPrefix(tracked, join(g.tree.prefix, ""))
	if !inside || g.tree.isRemoved(name) || g.tree.Excludes(name, false) {
		return true
	}
	_, err := os.Lstat(g.tree.full(name)) // the file still exists after git rm --cached
	return err == nil || g.ignored()[tracked]
}

// listIgnored returns the committed files that match git's ignore rules.
func (g *smallGit) listIgnored() map[string]bool {
	ignored := map[string]bool{}
	for name := range strings.SplitSeq(g.run("", "ls-files", "-z", "--cached", "--ignored", "--exclude-standard"), "\x00") {
		ignored[name] = true
	}
	return ignored
}

// mayBeSecret reports whether the committed version of a file may contain a secret that the user has
// since removed.
func (g *smallGit) mayBeSecret(tracked string) bool {
	return g.tree.mayBeSecret(strings.TrimPrefix(tracked, join(g.tree.prefix, "")))
}

func (g *smallGit) addFile(name, from string) {
	if g.err == nil {
		g.files[name], g.err = os.ReadFile(from)
	}
}

func (g *smallGit) addSettings() {
	// Make Git ignore inodes, owners and ctimes, which differ on the host.
	config := fmt.Sprintf("[gc]\nauto = 0\n[core]\nbare = false\ncheckStat = minimal\ntrustctime = false\nabbrev = %d\nfilemode = %s\n",
		len(g.find("rev-parse", "--short", g.tree.Commit)), cmp.Or(g.find("config", "--bool", "core.filemode"), "true"))
	config += "autocrlf = " + cmp.Or(g.find("config", "core.autocrlf"), "false") + "\n"
	if g.tree.prefix != "" {
		config += "worktree = " + g.tree.wayUp() + "..\n"
	}
	if len(g.tree.Commit) == 64 {
		config += "repositoryformatversion = 1\n[extensions]\nobjectformat = sha256\n"
	} else {
		config += "repositoryformatversion = 0\n"
	}
	g.files["config"] = []byte(config)
	// List the ignored paths explicitly, because the job does not receive the user's global ignore
	// rules or those from above the tree.
	exclude, last := []byte("__pycache__/\n.venv\n"+packagelist.FileName+"\n"), "/"
	for _, e := range g.tree.Entries {
		if e.Ignored && !strings.HasPrefix(e.Path, last) {
			exclude, last = append(exclude, Pattern(join(g.tree.prefix, e.Path))+"\n"...), e.Path+"/"
		}
	}
	for _, name := range g.tree.Volumes {
		exclude = append(exclude, Pattern(join(g.tree.prefix, name))+"\n"...)
	}
	g.files["info/exclude"] = exclude
}

// entries returns the generated files and their directories as tree entries. The files are dated
// after all tracked files, so that Git trusts the index.
func (g *smallGit) entries() []Entry {
	var newest int64
	for _, e := range g.tree.Entries {
		if e.Tracked && e.Mode.IsRegular() {
			newest = max(newest, e.Modified)
		}
	}
	all := map[string]Entry{}
	addDirs := func(dir string) {
		for ; dir != "."; dir = path.Dir(dir) {
			all[dir] = Entry{Path: dir, Mode: fs.ModeDir | 0o755, Mirrored: true}
		}
	}
	addDirs(gitDir + "/refs/heads")
	for name, data := range g.files {
		sum := fnv.New64a()
		_, _ = sum.Write(data) // it cannot fail
		stamp := Stamp{Size: int64(len(data)), Modified: newest + int64(time.Second), Inode: sum.Sum64()}
		name = join(gitDir, name)
		all[name] = Entry{Path: name, Mode: 0o644, Stamp: stamp, Mirrored: true, data: string(data)}
		addDirs(path.Dir(name))
	}
	return slices.SortedFunc(maps.Values(all), func(a, b Entry) int { return comparePaths(a.Path, b.Path) })
}
