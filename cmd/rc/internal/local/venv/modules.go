package venv

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
)

// Provides reports whether the package contains a module, such as yaml or google.protobuf. It reads
// the package's list of files, which is too slow to do for every package at each submission.
func (p *Package) Provides(module string) bool {
	name := strings.ReplaceAll(module, ".", "/")
	if slices.Contains(p.Modules, module) || (p.Origin == Editable && projectHas(p.Dir, name)) {
		return true
	}
	files, _ := readSmall(filepath.Join(p.record, "RECORD")) // an egg-info has none
	for line := range strings.Lines(files) {
		file, _, _ := strings.Cut(line, ",")
		if path.Ext(file) == ".pth" {
			if pathFileHas(filepath.Join(filepath.Dir(p.record), file), name) {
				return true
			}
		} else if rest, found := strings.CutPrefix(file, name); found && strings.IndexAny(rest, "/.") == 0 {
			return true
		}
	}
	return false
}

// pathFileHas reports whether one of the directories in a .pth file contains a module.
func pathFileHas(file, name string) bool {
	text, _ := readSmall(file) // Python skips an unreadable one too
	for dir := range strings.Lines(text) {
		if dir = strings.TrimSpace(dir); filepath.IsAbs(dir) && isModule(dir, name) {
			return true
		}
	}
	return false
}

// projectHas reports whether a project with one of the usual layouts contains a module.
func projectHas(dir, name string) bool {
	return dir != "" && (localpath.Exists(filepath.Join(dir, name, "__init__.py")) || isModule(filepath.Join(dir, "src"), name))
}

// isModule reports whether Python could import name, a path without an extension, from dir.
func isModule(dir, name string) bool {
	entries, _ := os.ReadDir(filepath.Join(dir, name)) // it may not exist
	isPackage := slices.ContainsFunc(entries, func(e os.DirEntry) bool { return filepath.Ext(e.Name()) == ".py" })
	return isPackage || localpath.Exists(filepath.Join(dir, name+".py"))
}
