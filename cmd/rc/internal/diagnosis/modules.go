package diagnosis

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/venv"
	"rcd/internal/files/worktree"
)

// This file finds what provides a module on this machine.

// packagesWith returns the names of the packages in a virtual environment that contain a module.
func packagesWith(environment, module string) (names []string) {
	if environment == "" {
		return nil
	}
	for _, p := range venv.Read(environment).Packages {
		if p.Provides(module) {
			names = append(names, p.Name)
		}
	}
	return names
}

func containsPython(dir string) bool {
	entries, _ := os.ReadDir(dir) // it may not exist
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return filepath.Ext(e.Name()) == ".py" })
}

// pathsOf returns Module.Paths for a top-level module.
func pathsOf(tree *worktree.Tree, module string) (paths []string) {
	if tree == nil {
		return nil
	}
	isPackage := map[string]bool{}
	for _, e := range tree.Entries {
		dir, file := path.Dir(e.Path), path.Base(e.Path)
		if file == "__init__.py" {
			isPackage[dir] = true
		}
		if file == module+".py" {
			paths = append(paths, e.Path)
		}
		if path.Base(dir) == module && path.Ext(file) == ".py" && !slices.Contains(paths, dir) {
			paths = append(paths, dir)
		}
	}
	paths = slices.DeleteFunc(paths, func(name string) bool { return isPackage[path.Dir(name)] })
	slices.SortStableFunc(paths, func(a, b string) int { return cmp.Compare(strings.Count(a, "/"), strings.Count(b, "/")) })
	return paths
}
