package worktree

import (
	"os"
	"path"
	"path/filepath"
)

// This file leaves untracked Python environments out of a tree. They are large, and usually work
// only on the machine that built them.

// environmentMarks are the entries at the top of a virtual environment and of a conda prefix.
var environmentMarks = [...]string{"pyvenv.cfg", "conda-meta"}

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

// environmentMark returns the mark that makes dir an environment to leave out, or "". has reports
// whether dir contains a name, so that no directory costs an additional system call.
func (w *walker) environmentMark(dir *child, s scope, has func(name string) bool) string {
	decidedByRule := dir.verdict != unmatched || s.fallback != unmatched
	madeByJob := w.outputs[w.relative(dir.Path)]
	if dir.tracked || decidedByRule || madeByJob {
		return ""
	}
	for _, mark := range environmentMarks {
		if has(mark) && !s.git.tracks(join(dir.Path, mark)) { // dir may be a nested repository
			return mark
		}
	}
	return ""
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
