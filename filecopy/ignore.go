package filecopy

import (
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/git-pkgs/gitignore"

	"rcd/internal/textfile"
)

// ignoreFiles are the files with patterns, in every directory. The last matching pattern decides,
// so that .rcignore can include what .gitignore excludes.
var ignoreFiles = []string{".gitignore", ".rcignore"}

// maxIgnoreFile limits the size of a file with patterns.
const maxIgnoreFile = 1 << 20

// ignore decides which files a directory sends, by the rules of git. It never sends .git.
type ignore struct {
	patterns *gitignore.Matcher
	prefix   string // path of the source in its repository, or ""
	skipped  int
}

// newIgnore reads the patterns above dir, up to the root of its repository.
func newIgnore(dir string) *ignore {
	g := &ignore{patterns: gitignore.New("")}
	full, err := filepath.Abs(dir)
	if err != nil {
		return g
	}
	var above []string
	for top := full; ; top = filepath.Dir(top) {
		if _, err := os.Lstat(filepath.Join(top, ".git")); err == nil {
			g.readRepository(top, above)
			break
		}
		if top == filepath.Dir(top) {
			return g // not in a repository
		}
		above = append(above, filepath.Base(top))
	}
	if g.prefix != "" && g.patterns.MatchPath(g.prefix, true) {
		// The user has named a directory that git ignores, for example one with results.
		return &ignore{patterns: gitignore.New("")}
	}
	return g
}

// readRepository reads the patterns of the repository top that apply to a directory below it.
func (g *ignore) readRepository(top string, below []string) {
	g.read(filepath.Join(top, ".git", "info", "exclude"), "")
	for _, name := range slices.Backward(below) {
		for _, file := range ignoreFiles {
			g.read(filepath.Join(top, g.prefix, file), g.prefix)
		}
		g.prefix = path.Join(g.prefix, name)
	}
}

func (g *ignore) read(file, dir string) {
	f, err := os.Open(file)
	if err != nil {
		return
	}
	defer f.Close()
	g.add(f, dir)
}

func (g *ignore) add(r io.Reader, dir string) {
	if data, err := io.ReadAll(io.LimitReader(r, maxIgnoreFile)); err == nil {
		if text, err := textfile.UTF8(data); err == nil {
			data = text
		}
		g.patterns.AddPatterns(data, dir)
	}
}

// enter reads the patterns of a directory. The directories above it must have been entered before.
func (g *ignore) enter(root *os.Root, dir string, found []fs.DirEntry) {
	for _, name := range ignoreFiles {
		if !slices.ContainsFunc(found, func(e fs.DirEntry) bool { return e.Name() == name && !e.IsDir() }) {
			continue
		}
		if f, err := root.Open(path.Join(dir, name)); err == nil {
			at := path.Join(g.prefix, dir)
			if at == "." {
				at = ""
			}
			g.add(f, at)
			f.Close()
		}
	}
}

// match reports whether to leave out a file or directory.
func (g *ignore) match(name string, isDir bool) bool {
	if path.Base(name) == ".git" {
		return true
	}
	if !g.patterns.MatchPath(path.Join(g.prefix, name), isDir) {
		return false
	}
	g.skipped++
	return true
}
