package diagnosis

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/python"
	"rcd/internal/packagelist"
	"rcd/internal/worktree"
)

// This file finds what provides a module on this machine. It reads every package's list of files,
// which is too slow for a submission, so it runs only after a failure.

// packagesWith returns the names of the local packages that contain a module.
func packagesWith(plan python.PackagePlan, module string) (names []string) {
	name := strings.ReplaceAll(module, ".", "/")
	infos := distInfos(plan.Environment)
	for _, p := range plan.Installed {
		info, found := infos[p.Name]
		if slices.Contains(p.Modules, module) || (found && installs(info, name)) || (p.Editable && isInProjectDir(p.Dir, name)) {
			names = append(names, p.Name)
		}
	}
	return names
}

// distInfos returns the *.dist-info directories of an environment, by package name.
func distInfos(environment string) map[string]string {
	infos := map[string]string{}
	if environment == "" {
		return infos
	}
	sites := []string{filepath.Join(environment, "Lib", "site-packages")}
	versions, _ := os.ReadDir(filepath.Join(environment, "lib")) // Windows has none
	for _, version := range versions {
		sites = append(sites, filepath.Join(environment, "lib", version.Name(), "site-packages"))
	}
	for _, site := range sites {
		entries, _ := os.ReadDir(site) // most of these do not exist
		for _, e := range entries {
			if name, _, _ := strings.Cut(e.Name(), "-"); strings.HasSuffix(e.Name(), ".dist-info") {
				infos[packagelist.Normalize(name)] = filepath.Join(site, e.Name())
			}
		}
	}
	return infos
}

// installs reports whether the package with the dist-info directory info provides a module, either
// as a file or through a .pth file. name is the module's path, without an extension.
func installs(info, name string) bool {
	for line := range strings.Lines(readText(filepath.Join(info, "RECORD"))) {
		file, _, _ := strings.Cut(line, ",")
		if path.Ext(file) != ".pth" {
			if rest, found := strings.CutPrefix(file, name); found && strings.IndexAny(rest, "/.") == 0 {
				return true
			}
			continue
		}
		for dir := range strings.Lines(readText(filepath.Join(filepath.Dir(info), file))) {
			if dir = strings.TrimSpace(dir); filepath.IsAbs(dir) && isModule(dir, name) {
				return true
			}
		}
	}
	return false
}

// isInProjectDir reports whether a project with one of the usual layouts contains a package.
func isInProjectDir(dir, name string) bool {
	return dir != "" && (describeFile(filepath.Join(dir, name, "__init__.py")).Exists || isModule(filepath.Join(dir, "src"), name))
}

// isModule reports whether Python could import name from dir.
func isModule(dir, name string) bool {
	return containsPython(filepath.Join(dir, name)) || describeFile(filepath.Join(dir, name+".py")).Exists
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
