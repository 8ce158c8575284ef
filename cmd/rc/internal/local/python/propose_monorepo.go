package python

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/pelletier/go-toml/v2"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/text/textfmt"
)

// This file finds what a project needs from outside its own directory: a uv workspace, path
// dependencies, and a library that it imports from a parent directory.

// localPyproject returns the pyproject.toml in dir, or the zero value.
func localPyproject(dir string) (declared pyproject) {
	_ = toml.Unmarshal([]byte(localText(dir, pyprojectFile)), &declared) // the build reports an invalid file
	return declared
}

// noteInvalidParents names each pyproject.toml above dir that cannot be parsed, and so may hide a workspace.
func (p *proposal) noteInvalidParents(dir string) {
	for _, parent := range localpath.UpToRepository(dir)[1:] {
		if toml.Unmarshal([]byte(localText(parent, pyprojectFile)), new(pyproject)) != nil {
			shown, _ := localpath.Below(dir, filepath.Join(parent, pyprojectFile))
			p.notes = append(p.notes, shown+" is invalid. If this project needs it, fix it and run rc init again.")
		}
	}
}

// workspace is the table tool.uv.workspace.
type workspace struct {
	Members []string `toml:"members"`
	Exclude []string `toml:"exclude"`
}

// workspaceOf returns the root of the uv workspace above dir that lists it as a member, or "".
func workspaceOf(dir string) string {
	if localPyproject(dir).Project == nil {
		return ""
	}
	for _, root := range localpath.UpTo(dir, "")[1:] {
		member, _ := localpath.Below(root, dir)
		matches := func(glob string) bool {
			return matchesGlob(strings.Split(path.Clean(glob), "/"), strings.Split(member, "/"))
		}
		w := localPyproject(root).Tool.UV.Workspace
		if w != nil && slices.ContainsFunc(w.Members, matches) && !slices.ContainsFunc(w.Exclude, matches) {
			return root
		}
	}
	return ""
}

// matchesGlob is path.Match for path elements, in which ** matches any number of elements.
func matchesGlob(glob, name []string) bool {
	if len(glob) == 0 || len(name) == 0 {
		return len(glob) == len(name)
	}
	if glob[0] == "**" && (matchesGlob(glob[1:], name) || matchesGlob(glob, name[1:])) {
		return true
	}
	matched, _ := path.Match(glob[0], name[0]) // uv reports an invalid glob
	return matched && matchesGlob(glob[1:], name[1:])
}

// upwardPath matches a dependency such as "-e ../lib" or path = "../lib", outside of a comment.
var upwardPath = sync.OnceValue(func() *regexp.Regexp {
	const (
		inList   = `^[ \t-]*(?:(?:-[ercf]|--editable|--requirement|--constraint|--find-links)[ =]*)?["']?`
		declared = `^[^#\n]*(?:\bpath *= *["']|file:|@ *|(?:PROJECT_ROOT|root:uri)\}/)`
	)
	return regexp.MustCompile(`(?m)(?:` + inList + `|` + declared + `)(?:\./)?(\.\.(?:/[^"'\s\[#;]*)?)(?:["'\s\[#;]|$)`)
})

// pathsIn returns the upward paths in a file, as absolute paths.
func pathsIn(file string) (paths []string) {
	dir, name := filepath.Split(file)
	for _, m := range upwardPath().FindAllStringSubmatch(localText(dir, name), -1) {
		paths = append(paths, filepath.Join(dir, m[1]))
	}
	return paths
}

// declaredPaths returns the project's workspace and path dependencies, including indirect ones.
func (f sentFiles) declaredPaths() []string {
	pending := []string{f.dir}
	for _, name := range condaFiles {
		pending = append(pending, filepath.Join(f.dir, name))
	}
	for _, l := range slices.Concat(f.requirementLists(), f.pylocks()) {
		if !slices.Contains(developerParts, l.part) && !strings.Contains(l.file, "/") {
			pending = append(pending, filepath.Join(f.dir, l.file))
		}
	}
	var found []string
	for ; len(pending) > 0; pending = pending[1:] {
		next := pending[0]
		if next == "" || slices.Contains(found, next) {
			continue
		}
		found = append(found, next)
		pending = slices.Concat(pending, pathsIn(next), pathsIn(filepath.Join(next, pyprojectFile)), []string{workspaceOf(next)})
	}
	return found
}

// wayUp returns the relative path from dir to the nearest directory that contains everything the
// setup needs. It adds a note for each path that sync cannot reach.
func (p *proposal) wayUp(dir string) string {
	dirs, highest := slices.DeleteFunc(localpath.UpTo(dir, localpath.Repository(dir)), localpath.IsHome), 0
	for _, needed := range p.needs {
		at := slices.IndexFunc(dirs, func(top string) bool {
			_, inside := localpath.Below(top, needed)
			return inside
		})
		if at < 0 {
			shown, _ := localpath.Below(dir, needed)
			p.notes = append(p.notes, "The project needs "+textfmt.Line(shown)+", which is not sent. Put both in one git repository.")
		}
		highest = max(highest, at)
	}
	return path.Clean(strings.Repeat("../", highest))
}

// library is code in a parent directory that a project imports.
type library struct {
	pythonProject
	module string
	source string // the directory that contains the module
}

// libraryAbove returns the nearest library in the repository that the project imports, or nil.
func (f sentFiles) libraryAbove() *library {
	parents := localpath.UpToRepository(f.dir)[1:]
	if len(parents) == 0 {
		return nil
	}
	modules := f.foreignImports()
	for _, dir := range parents {
		for _, layout := range sourceLayouts {
			source := filepath.Join(dir, layout)
			for _, module := range modules {
				module, _, _ = strings.Cut(module, ".")
				base := filepath.Join(source, module)
				isNamespace := layout == "src" && localpath.Exists(base)
				if isNamespace || localpath.Exists(base+".py") || localpath.Exists(filepath.Join(base, "__init__.py")) {
					return &library{pythonProject: outlineOf(dir), module: module, source: source}
				}
			}
		}
	}
	return nil
}

// outlineOf describes the project in dir by its top-level entries, which is enough for isInstallable.
func outlineOf(dir string) pythonProject {
	py := pythonProject{sentFiles: sentFiles{dir: dir}, pyproject: localPyproject(dir), script: localText(dir, setupFile)}
	entries, _ := os.ReadDir(dir) // Propose reports the error
	for _, e := range entries {
		py.names = append(py.names, e.Name()+valueIf(e.IsDir(), "/"))
	}
	return py
}

// distribution returns the name of the library in a package index.
func (l *library) distribution() string {
	if l.Project != nil && plainName().MatchString(l.Project.Name) {
		return l.Project.Name
	}
	return cmp.Or(firstGroup(`\bname *= *["'](\w[\w.-]*)["']`, l.script), l.module)
}

// hasVersion reports whether the library declares a version in one of the usual files.
func (l *library) hasVersion(version string) bool {
	text := l.script + localText(l.dir, pyprojectFile) + localText(l.dir, "setup.cfg")
	for _, name := range []string{"__init__.py", "version.py", "_version.py", "__about__.py"} {
		text += "\n" + localText(filepath.Join(l.source, l.module), name)
	}
	return regexp.MustCompile(`(?i)version_* *= *["']?` + regexp.QuoteMeta(version) + `["'\s]`).MatchString(text)
}

// installUnpinned returns a command that installs requirements files without their exact versions,
// the pages that offer those builds, and the package that matches the pattern omit.
func (p *proposal) installUnpinned(lists []string, omit string) string {
	stdin := "/dev/stdin"
	if strings.HasPrefix(p.install, "uv ") {
		stdin = "-"
	}
	script := `/^` + omit + `[[ =]/Id; /^(-f|--find-links).http/d; /^ *--hash/d; s/^([^;=]+)==[^;#]*/\1 /`
	return "sed -E '" + script + "' " + strings.Join(lists, " ") + " | " + p.install + " -r " + stdin
}

// installLibrary adds the commands for the library above the project, unless the project already
// declares it by path. They come last, so that the library's requirements win over outdated pins.
func (py *pythonProject) installLibrary(p *proposal) {
	lib := py.libraryAbove()
	if lib == nil || py.hasRelease(lib.distribution()) {
		return
	}
	if slices.Contains(p.needs, lib.dir) && lib.dir != workspaceOf(py.dir) {
		return
	}
	name := lib.distribution()
	spellings := regexp.MustCompile(`[-_.]+`).ReplaceAllString(name, `[-_.]+`)
	requirements := py.textOf(py.requirementLists())
	if py.Project != nil {
		requirements += strings.Join(py.Project.Dependencies, "\n")
	}
	pin := regexp.MustCompile(`(?mi)^\s*` + spellings + `(\[[\w, -]*\])?(?: *== *([\w.]+)|[\s=<>~!;@]|$)`).FindStringSubmatch(requirements)
	if pin != nil && lib.dir == workspaceOf(py.dir) { // uv sync installs it
		return
	}
	p.needs = append(p.needs, lib.declaredPaths()...)
	target, _ := localpath.Below(py.dir, lib.dir)
	p.notes = append(p.notes, "The code imports "+lib.module+" from "+target+", so jobs use that copy.")
	outdated := pin != nil && pin[2] != "" && !lib.hasVersion(pin[2])
	for i, command := range p.commands {
		lists, installsLists := strings.CutPrefix(command, p.install+" -r ")
		switch {
		case outdated && installsLists && strings.HasSuffix(lists, ".txt"):
			p.notes = append(p.notes, "The requirements were pinned for "+name+" "+pin[2]+", so sed removes their versions.")
			p.commands[i] = p.installUnpinned(strings.Split(lists, " -r "), spellings)
			if missing := py.unlistedImports(requirements, lib); missing != nil && !p.localPackages {
				p.notes = append(p.notes, "The code also imports packages missing from the requirements: "+strings.Join(missing, ", "))
				p.commands[i] += eachAfter(" ", missing)
			}
		case strings.HasPrefix(lists, "pylock."): // uv accepts no override for a lock file
		case pin != nil && strings.HasPrefix(command, "uv pip install "):
			// The library may not exist in the index. An override that never applies drops the requirement.
			p.commands[i] = `echo "` + name + `; os_name == 'skip'" | ` + command + " --override -"
		case strings.HasPrefix(command, "uv sync"):
			p.notes = append(p.notes, "uv run restores the locked packages, so use python or uv run --no-sync.")
		}
	}
	if !lib.isInstallable() {
		lib.addToPath(p, py.dir)
		return
	}
	extras := ""
	if pin != nil {
		extras = pin[1]
	}
	lib.installEditable(p, textfmt.ShellWord(target+extras))
	lib.pretendVersion(p, localText(lib.dir, pyprojectFile), target)
}

// addToPath adds the commands that make a library importable although pip cannot install it. They run in dir.
func (l *library) addToPath(p *proposal, dir string) {
	up, _ := localpath.Below(dir, l.dir)
	switch {
	case l.has(requirementsFile):
		p.commands = append(p.commands, "(cd "+up+" && "+p.install+" -r "+requirementsFile+")")
	case l.Project != nil && len(l.Project.Dependencies) > 0:
		p.commands = append(p.commands, "uv pip install -r "+path.Join(up, pyprojectFile))
	}
	source, _ := localpath.Below(dir, l.source)
	p.commands = append(p.commands, `realpath `+source+` > "$(python -c 'import site; print(site.getsitepackages()[0])')/repository.pth"`)
}
