package worktree

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
)

// This file leaves untracked Python environments out of a tree. They are large, and usually work
// only on the machine that built them.

// environmentMarks are the entries at the top of a virtual environment and of a conda prefix.
var environmentMarks = [...]string{"pyvenv.cfg", "conda-meta"}

// virtualEnvironmentEntries are the names that venv, uv and common packages create at the top of a
// virtual environment.
var virtualEnvironmentEntries = []string{
	"pyvenv.cfg", "bin", "lib", "lib64", "include", "share", "etc", "man", "Scripts", "Lib", "Library", "Include",
	"CACHEDIR.TAG", "pip.conf", "pip.ini", "pip-selfcheck.json", "LICENSE", "LICENSE.txt", "README.md",
}

// EnvironmentOf returns the virtual or conda environment below root that is or contains name, or
// "". Both paths are relative to root.
func EnvironmentOf(root, name string) string {
	for name = path.Clean(name); name != path.Dir(name); name = path.Dir(name) {
		for _, mark := range environmentMarks {
			if _, err := os.Lstat(filepath.Join(root, name, mark)); err == nil {
				return name
			}
		}
	}
	return ""
}

// environmentMark returns the name of the entry, such as pyvenv.cfg, that identifies dir as a
// Python environment to exclude. It returns "" if dir should not be excluded.
func (w *walker) environmentMark(dir *child, s scope, entries []fs.DirEntry) string {
	decidedByRule := dir.verdict != unmatched || s.fallback != unmatched
	madeByJob := w.outputs[w.relative(dir.Path)]
	if dir.tracked || decidedByRule || madeByJob {
		return ""
	}
	for _, mark := range environmentMarks {
		found := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == mark })
		if !found || s.git.tracks(join(dir.Path, mark)) { // dir may be a nested repository
			continue
		}
		// Unlike conda, "python -m venv src" accepts a directory that contains the user's code.
		if mark == "pyvenv.cfg" && path.Base(dir.Path) != ".venv" && slices.ContainsFunc(entries, mayBeUsers) {
			continue
		}
		return mark
	}
	return ""
}

// mayBeUsers reports whether an entry at the top of a virtual environment may belong to the user.
func mayBeUsers(e fs.DirEntry) bool {
	isHidden := e.Name()[0] == '.' && e.Name() != gitDir
	return !isHidden && !slices.Contains(virtualEnvironmentEntries, e.Name())
}

// recordEnvironment adds dir to Tree.Environments, unless ignore rules exclude its contents anyway,
// as the .gitignore that uv and Python 3.13 write there does.
func (w *walker) recordEnvironment(dir, mark string, s scope) {
	probe := []child{{Entry: Entry{Path: join(dir, mark)}}}
	probe[0].verdict = s.rcignore.match(probe[0].Path, false)
	w.markIgnored(probe, s)
	if probe[0].ignored || probe[0].verdict != unmatched {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tree.Environments = append(w.tree.Environments, w.relative(dir))
}
