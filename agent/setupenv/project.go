package setupenv

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"

	"rcd/internal/jobenv/packagelist"
)

// project is the copy of the submitted files in which a build runs.
type project struct {
	root   *os.Root
	dirs   map[string]bool
	copied map[string]copied // files and links
}

// copied is an entry of a project before the build.
type copied struct {
	contents string
	info     fs.FileInfo
	// target is the path in the project to which a link leads; "": none.
	target string
}

// entryFilter selects entries of a project. It must also select the directories above them.
type entryFilter func(name string, info fs.FileInfo) bool

func anyEntry(string, fs.FileInfo) bool { return true }

// launcherSettings are the patterns of the files in which pyenv, asdf or mise looks up which Python
// to start.
var launcherSettings = []string{".*", "*.toml", "*/*.toml", ".config/*/*.toml"}

// readable selects the entries that the build might read. Commands and installers might read anything.
// Without them, the build only starts Python, which needs just the launcherSettings.
func (w *builder) readable() entryFilter {
	if w.installs() || w.needsUV() {
		return anyEntry
	}
	wanted := map[string]bool{}
	top, _ := filepath.EvalSymlinks(w.Files) // the directory is open
	for _, pattern := range launcherSettings {
		names, _ := fs.Glob(w.files.root.FS(), pattern) // the pattern is valid
		for _, name := range names {
			target, _ := filepath.EvalSymlinks(filepath.Join(top, name))
			if info, err := os.Stat(target); err != nil || info.IsDir() || info.Size() > maxVersionFile {
				continue
			}
			for _, file := range []string{name, strings.TrimPrefix(target, top+"/")} {
				for ; filepath.IsLocal(file) && file != "."; file = filepath.Dir(file) {
					wanted[file] = true
				}
			}
		}
	}
	return func(name string, info fs.FileInfo) bool {
		return wanted[name] || info.Mode().Type() == fs.ModeSymlink // a link can lead to another
	}
}

// copyProject copies the wanted entries of the submitted files to a new directory. The caller closes
// the root.
func copyProject(from *files, dir string, wanted entryFilter) (*project, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	p := &project{root: root, dirs: map[string]bool{".": true}, copied: map[string]copied{}}
	infos := map[string]fs.FileInfo{}
	err = walk(from.root.Name(), func(name string, info fs.FileInfo) error {
		switch selected := from.isSubmitted(name) && wanted(name, info); {
		case !selected && info.IsDir():
			return fs.SkipDir
		case !selected:
			return nil
		case name == packagelist.FileName && !info.IsDir(): // the cache key already covers it
			return nil
		case info.IsDir():
			p.dirs[name] = true
			return root.Mkdir(name, info.Mode().Perm()|0o700)
		}
		infos[name] = info
		return nil
	})
	if err == nil {
		err = p.copyEntries(from.root, infos)
	}
	for name, c := range p.copied {
		if c.info.Mode().Type() != fs.ModeSymlink {
			continue
		}
		resolved, _ := filepath.EvalSymlinks(filepath.Join(dir, name))
		if below, inside := strings.CutPrefix(resolved, dir+"/"); inside {
			c.target = below
			p.copied[name] = c
		}
	}
	if err != nil {
		_ = root.Close()
		return nil, err
	}
	return p, nil
}

// copyEntries copies files and links, given by path, into directories that exist.
func (p *project) copyEntries(from *os.Root, infos map[string]fs.FileInfo) error {
	var mu sync.Mutex // guards p.copied
	return forEachDir(p.root, slices.Collect(maps.Keys(infos)), func(to *os.Root, names []string) error {
		source, err := from.OpenRoot(filepath.Dir(names[0]))
		if err != nil {
			return err
		}
		defer func() { _ = source.Close() }()
		for _, name := range names {
			c, err := copyEntry(source, to, infos[name])
			if err != nil {
				return fmt.Errorf("copy %q: %w", name, err)
			}
			if c.info != nil {
				mu.Lock()
				p.copied[name] = c
				mu.Unlock()
			}
		}
		return nil
	})
}

// maxWorkers limits the directories that forEachDir handles at once. The CPU count also limits it.
const maxWorkers = 8

// forEachDir groups paths by directory, and calls do concurrently with each open directory and its
// paths. A Root opens every parent of a path for each call, which dominates the time for small files.
func forEachDir(root *os.Root, names []string, do func(dir *os.Root, names []string) error) error {
	byDir := map[string][]string{}
	for _, name := range names {
		byDir[filepath.Dir(name)] = append(byDir[filepath.Dir(name)], name)
	}
	visit := func(name string) error {
		dir, err := root.OpenRoot(name)
		if err != nil {
			return err
		}
		defer func() { _ = dir.Close() }()
		return do(dir, byDir[name])
	}
	// Package errgroup would add a module to the shim.
	dirs := slices.Collect(maps.Keys(byDir))
	errs := make([]error, min(runtime.GOMAXPROCS(0), maxWorkers))
	var workers sync.WaitGroup
	for w := range errs {
		workers.Go(func() {
			for i := w; i < len(dirs) && errs[w] == nil; i += len(errs) {
				errs[w] = visit(dirs[i])
			}
		})
	}
	workers.Wait()
	return cmp.Or(errs...)
}

// copyEntry copies a file or a link between two directories, and skips other entries. It hashes the
// bytes that it copies, because the owner can edit the job's files meanwhile.
func copyEntry(from, to *os.Root, info fs.FileInfo) (c copied, err error) {
	name := info.Name()
	switch info.Mode().Type() {
	case 0:
		err = createFile(to, name, info.Mode(), info.ModTime(), func(file io.Writer) (err error) {
			c.contents, err = contentsOf(from, name, file)
			return err
		})
	case fs.ModeSymlink:
		var target string
		if target, err = from.Readlink(name); err == nil {
			err = to.Symlink(target, name)
		}
		c.contents, _ = contentsOf(to, name, io.Discard)
	default:
		return c, nil
	}
	if err == nil {
		c.info, err = to.Lstat(name)
	}
	return c, err
}

// used returns the submitted paths on which the build has depended. opened is nil if all count.
func (p *project) used(opened map[string]bool) map[string]bool {
	used := map[string]bool{}
	for name, c := range p.copied {
		// mv and ln take a file without opening it.
		now, err := os.Lstat(filepath.Join(p.root.Name(), name))
		movedOrChanged := err != nil || !os.SameFile(now, c.info) || changeTime(now) != changeTime(c.info)
		if opened == nil || opened[name] || movedOrChanged {
			used[name] = true
		}
	}
	// Opening a link counts only for its target.
	leadsToUsed := map[string]bool{"": true}
	for name := range used {
		for ; name != "."; name = filepath.Dir(name) {
			leadsToUsed[name] = true
		}
	}
	for name, c := range p.copied {
		if c.info.Mode().Type() == fs.ModeSymlink && leadsToUsed[c.target] {
			used[name] = true
		}
	}
	return used
}

func changeTime(info fs.FileInfo) syscall.Timespec { return info.Sys().(*syscall.Stat_t).Ctim }

// finish sets the inputs and products of a build, and deletes the submitted files that it has not
// changed. So no later job can run them. Their directories stay, because Python ignores a missing
// one in a .pth file.
func (p *project) finish(opened map[string]bool, b *built) error {
	inputs := map[string]input{}
	for name := range p.used(opened) {
		inputs[name] = input{Path: []byte(name), Contents: p.copied[name].contents}
	}
	var unwanted []string
	err := walk(p.root.Name(), func(name string, info fs.FileInfo) error {
		before, submitted := p.copied[name]
		in, used := inputs[name]
		switch {
		case info.IsDir() && info.Name() == "__pycache__": // it has the code of this job
			if err := p.root.RemoveAll(name); err != nil {
				return err
			}
			return fs.SkipDir
		case info.IsDir() && p.dirs[name]:
			return nil
		case submitted && !used, info.Mode()&^(fs.ModeDir|fs.ModeSymlink)&fs.ModeType != 0:
			unwanted = append(unwanted, name)
			return nil
		case submitted:
			if in.Changed, _ = contentsOf(p.root, name, io.Discard); in.Changed == before.contents {
				unwanted = append(unwanted, name)
				return nil
			}
		}
		in.Path = []byte(name)
		inputs[name] = in
		b.Products = append(b.Products, product{Path: in.Path, Mode: info.Mode()})
		return nil
	})
	b.Inputs = slices.SortedFunc(maps.Values(inputs), func(a, b input) int { return bytes.Compare(a.Path, b.Path) })
	if err != nil {
		return err
	}
	return forEachDir(p.root, unwanted, func(dir *os.Root, names []string) error {
		for _, name := range names {
			if err := dir.Remove(filepath.Base(name)); err != nil {
				return fmt.Errorf("remove %q: %w", name, err)
			}
		}
		return nil
	})
}
