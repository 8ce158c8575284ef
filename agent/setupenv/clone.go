package setupenv

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A clone of an environment has its own directories, and hard links to its read-only files. Installers replace
// files instead of writing to them, so they work in a clone and leave the original alone.

const (
	// venvName is the link to a job's clone, at the top of its directory. The clone is in the store, because hard
	// links cannot leave a mount, unless moveCloneIn has replaced the link.
	venvName = ".venv"
	// maxRewritten is more than the size of a script or an import hook that has a path of the build.
	maxRewritten = 1 << 20
	// cloners limits the threads of a clone, which share the locks of one file system.
	cloners = 8
)

// errOverwritten means that a job has written into a linked file, as root can.
var errOverwritten = errors.New("a job overwrote")

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// canClone reports whether an environment works at another path. The programs of conda contain theirs.
func (b *built) canClone(store string) bool {
	return b.Project != "" && exists(filepath.Join(store, b.name, envDir, "pyvenv.cfg"))
}

// clone copies the environment of a build to a directory, which is new or an idle clone. Its users know that as env, and
// their project as project.
func (b *built) clone(store, to, env, project string) error {
	from := filepath.Join(store, b.name, envDir)
	c := &cloner{from: from, to: to, built: b.At, paths: strings.NewReplacer(from, env, filepath.Join(store, b.name, projectDir), project)}
	c.turns = make(chan struct{}, min(runtime.NumCPU(), cloners))
	err := c.directory("")
	c.helpers.Wait()
	return cmp.Or(err, c.err)
}

// cloner makes a clone. Each job waits for that, and torch has 30,000 files. So it works on several directories
// at once, and resolves only their paths, not that of each file.
type cloner struct {
	from, to string
	built    time.Time
	paths    *strings.Replacer

	turns   chan struct{} // has an element for each helper
	helpers sync.WaitGroup
	failed  sync.Once
	err     error // the first of a helper
}

// delegate lets a helper clone a directory, or does that itself if all are busy.
func (c *cloner) delegate(dir string) error {
	select {
	case c.turns <- struct{}{}:
	default:
		return c.directory(dir)
	}
	c.helpers.Go(func() {
		if err := c.directory(dir); err != nil {
			c.failed.Do(func() { c.err = err })
		}
		<-c.turns
	})
	return nil
}

// directory clones the one at a relative path, of which helpers may complete a part.
func (c *cloner) directory(dir string) error {
	from, err := os.Open(filepath.Join(c.from, dir))
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	info, err := from.Stat()
	if err != nil {
		return err
	}
	err = os.Mkdir(filepath.Join(c.to, dir), info.Mode().Perm()|0o700)
	used := errors.Is(err, fs.ErrExist)
	if err != nil && !used {
		return err
	}
	to, err := os.OpenFile(filepath.Join(c.to, dir), os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer func() { _ = to.Close() }()
	var linked map[string]bool
	if used {
		if linked, err = c.undoChanges(from, to); err != nil {
			return err
		}
	}
	entries, err := from.ReadDir(-1)
	for _, e := range entries {
		switch {
		case err != nil, linked[e.Name()]:
		case !e.IsDir():
			err = c.file(int(from.Fd()), int(to.Fd()), dir, e)
		default:
			err = c.delegate(filepath.Join(dir, e.Name()))
		}
	}
	return err
}

// file clones an entry of dir, which is open as from and to.
func (c *cloner) file(from, to int, dir string, e fs.DirEntry) error {
	name := e.Name()
	if e.Type() == fs.ModeSymlink {
		target, err := os.Readlink(filepath.Join(c.from, dir, name))
		if err != nil {
			return err
		}
		return os.Symlink(c.paths.Replace(target), filepath.Join(c.to, dir, name))
	}
	if !strings.HasSuffix(name, ".pyc") {
		var stat unix.Stat_t
		if err := unix.Fstatat(from, name, &stat, unix.AT_SYMLINK_NOFOLLOW); err != nil {
			return &fs.PathError{Op: "stat", Path: filepath.Join(dir, name), Err: err}
		}
		if c.isOverwritten(&stat) {
			return fmt.Errorf("%w %s", errOverwritten, filepath.Join(dir, name))
		}
		if stat.Size <= maxRewritten && mayHavePaths(dir) {
			return copyWithPaths(filepath.Join(c.from, dir, name), filepath.Join(c.to, dir, name), c.paths)
		}
	}
	if err := unix.Linkat(from, name, to, name, 0); err != nil {
		return &fs.PathError{Op: "link", Path: filepath.Join(dir, name), Err: err}
	}
	return nil
}

func (c *cloner) isOverwritten(file *unix.Stat_t) bool {
	at := time.Unix(file.Mtim.Unix())
	return at.After(c.built) && at.Before(time.Now())
}

func mayHavePaths(dir string) bool {
	return slices.Contains([]string{".", "bin", "site-packages"}, filepath.Base(dir))
}

func copyWithPaths(from, to string, paths *strings.Replacer) error {
	info, err := os.Lstat(from)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	text, modified := string(data), info.ModTime()
	if bytes.IndexByte(data, 0) < 0 && filepath.Base(from) != hookFile {
		text = paths.Replace(text)
	}
	if text != string(data) {
		modified = modified.Add(-time.Second) // or Python could take the old bytecode
	}
	dir, err := os.OpenRoot(filepath.Dir(to))
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	return createFile(dir, filepath.Base(to), info.Mode()|0o200, modified, func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return err
	})
}

// isPlain reports whether a path needs no quotes in a script, and fits its first line.
func isPlain(name string) bool {
	const maxInterpreter = 200
	return len(name) < maxInterpreter && strings.Trim(name, nameCharacters+"/.-+@") == ""
}

func randomName(prefix string) string { return prefix + "-" + strings.ToLower(rand.Text()[:8]) }

// ownClone gives the job a clone of its environment, if that is possible. The error can wrap errOverwritten.
func (j *job) ownClone(b *built) error {
	link := filepath.Join(j.Files, venvName)
	if target, _ := os.Readlink(link); strings.HasPrefix(target, j.Store) {
		_ = os.Remove(link) // of an earlier attempt; else the job has the clone's own path
	}
	j.store.Reclaim(j.Files) // of an earlier attempt
	j.use.Moved = false
	j.use.Clone, j.use.Venv = "", ""
	if !b.canClone(j.Store) {
		return nil
	}
	j.use.Clone = randomName(j.name)
	dir, project := filepath.Join(j.Store, j.use.Clone), j.seenFiles()
	if !isPlain(project) {
		project = j.Files
	}
	j.use.Venv = dir
	if os.Symlink(dir, link) == nil { // else the submit has one
		j.use.Venv = filepath.Join(project, venvName)
		j.recordVenv()
	}
	if err := j.saveUse(); err != nil {
		return err
	}
	reused := j.store.takeIdleClone(b.name, j.use.Clone)
	err := b.clone(j.Store, dir, j.use.Venv, project)
	if reused && err != nil && j.store.root.Rename(j.use.Clone, randomName(j.name)) == nil { // the agent deletes it
		err = b.clone(j.Store, dir, j.use.Venv, project)
	}
	switch {
	case errors.Is(err, errOverwritten):
		return err
	case err != nil:
		j.say("the job shares a read-only environment, because the host cannot clone it: %v", err)
		if j.use.Venv != dir {
			_ = os.Remove(link) // it would only lead nowhere
		}
		j.use.Clone, j.use.Venv = "", ""
	case j.use.Venv != dir && j.seenFiles() != j.Files:
		if err := j.moveCloneIn(); err != nil {
			return err
		}
	}
	return j.saveUse()
}

// discard keeps all jobs from using an environment with an overwritten file. The cache has that file too,
// so the next build begins a new one.
func (j *job) discard(b *built, why error) error {
	j.damage = why
	return os.RemoveAll(filepath.Join(j.Store, b.name, builtFile))
}

// base returns the build whose clone the next one begins with, or nil.
func (j *job) base() *built {
	if j.Rebuild || j.damage != nil || !j.installs() {
		return nil
	}
	for _, b := range j.store.builds("") {
		if b.Fallback && !maps.Equal(b.Variables, j.want.Variables) {
			continue // a new setting, such as a mirror, may provide the preferred Python
		}
		sameKind := b.Project == j.Project && b.variant() == j.want.variant() && b.Python == j.want.Python
		installed := HasCommands(b.Text) || b.Packages != ""
		samePython := b.Version == wantedVersion(filepath.Join(j.Files, j.startDir())) && b.hasPython(j.Store)
		if sameKind && installed && j.local.canStartFrom(b) && samePython && b.canClone(j.Store) && b.Indexes == j.indexesIn(b.Inputs) {
			return b
		}
	}
	return nil
}

// indexesIn identifies the package indexes that pip's settings and the lists among some inputs name now.
func (j *job) indexesIn(inputs []input) string {
	pip := pipSettings()
	var all []byte
	if !slices.ContainsFunc(j.Secrets, func(name string) bool { return strings.Contains(name, "_INDEX") }) { // tokens change
		all = []byte(pip["index-url"] + " " + pip["extra-index-url"])
	}
	option := regexp.MustCompile(`(?m)^\s*(-i |--(extra-)?index-url).*`)
	for _, in := range inputs {
		if bytes.HasSuffix(in.Path, []byte(".txt")) {
			text, _ := j.files.root.ReadFile(string(in.Path)) // it may be gone
			all = append(all, bytes.Join(option.FindAll(text, -1), nil)...)
		}
	}
	return sumOf(all)
}

// removeDirectPackages removes from a clone what pip has installed from git or from a file. pip would keep the old
// code if the version is the same.
func (w *builder) removeDirectPackages(env string) error {
	var names []string
	records, _ := filepath.Glob(filepath.Join(env, "lib/*/site-packages/*.dist-info/direct_url.json")) // the pattern is valid
	for _, record := range records {
		installer, _ := os.ReadFile(filepath.Join(filepath.Dir(record), "INSTALLER"))
		if text, _ := os.ReadFile(record); string(installer) == "pip\n" && !bytes.Contains(text, []byte(`"dir_info"`)) {
			name, _, _ := strings.Cut(filepath.Base(filepath.Dir(record)), "-")
			names = append(names, name)
		}
	}
	if names == nil {
		return nil
	}
	return w.run(env+"/bin/python", append([]string{"-I", "-m", "pip", "uninstall", "--quiet", "--yes"}, names...)...)
}

func (j *job) saveUse() error { return j.store.writeJSON(path.Join(jobsDir, j.name), j.use) }
