package python

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"rcd/cmd/rc/internal/localpath"
	"rcd/cmd/rc/internal/venv"
	"rcd/internal/packagelist"
	"rcd/internal/textfmt"
)

// This file decides what the host requires of a setup: the local versions of public packages, and
// the user's own copies of all others.

// DependenciesAdvice follows the advice to install a package with --no-deps.
const DependenciesAdvice = "Install its dependencies in setup too, each from its own source"

// publicVersions returns a line with a role for each public package that has a portable version.
func (g *packageGraph) publicVersions(role packagelist.Role) (list packagelist.List) {
	for _, p := range g.packages {
		if version := portableVersion(p); version != "" && g.isPublic(p) && !g.comesWithPython(p) {
			list = append(list, packagelist.Package{Role: role, Name: p.Name, Version: version})
		}
	}
	return list
}

// keptVersions returns the constraints for the setup. They omit each package of which the setup
// asks for another version or copy, and its dependencies.
func (g *packageGraph) keptVersions() packagelist.List {
	var replaced []venv.Requirement
	for _, pin := range g.setup.pins {
		// With another index, any package may be private, and the newest version a stranger's.
		pin.reinstall = pin.reinstall && g.source == ""
		if p := g.byName[pin.Name]; p != nil && g.isPublic(p) && pin.replaces(p) {
			replaced = append(replaced, pin.Requirement)
		}
	}
	for _, name := range g.setup.projectNames() {
		if p := g.byName[name]; p != nil && g.isPublic(p) {
			replaced = append(replaced, venv.Requirement{Name: name})
		}
	}
	free := g.closure(replaced)
	return slices.DeleteFunc(g.publicVersions(packagelist.Kept), func(p packagelist.Package) bool {
		_, isFree := free[p.Name]
		return isFree
	})
}

func (pin setupPin) replaces(p *venv.Package) bool {
	return pin.FromURL || pin.reinstall || !satisfies(p.Version, pin.Specifier)
}

// projectNames returns the likely package names of the directories that the setup installs.
func (c *setupContents) projectNames() (names []string) {
	for dir := range c.paths {
		name := filepath.Base(dir)
		if declared := localPyproject(dir).Project; declared != nil {
			name = declared.Name
		}
		names = append(names, packagelist.Normalize(name))
	}
	return names
}

// ownCopies returns the lines for the packages that the job must not take from an index. If the
// setup requests one by name, a constraint keeps a stranger's release from being built at all.
// Otherwise a constraint could block the user's copy, whose version may depend on its checkout.
//
// The warnings name those requests before the job waits in the queue. They are no refusal, because
// a program such as make may install the user's copy first. list is what the host installs.
func (g *packageGraph) ownCopies(list packagelist.List, otherIndex bool) (lines packagelist.List, warnings []string) {
	requested := g.requestedByName()
	for _, p := range g.packages {
		if g.isPublic(p) || packagelist.Accepts(g.Setup, p.Name) {
			continue
		}
		lines = append(lines, packagelist.Package{Role: packagelist.Own, Name: p.Name, Version: p.Version, Commit: p.Source().Commit})
		if !requested[p.Name] {
			continue
		}
		if p.Version != "" {
			lines = append(lines, packagelist.Package{Role: packagelist.Kept, Name: p.Name, Version: p.Version})
		}
		mayBeOnIndex := otherIndex && p.Origin == venv.Index
		if !list.Has(p.Name) && !mayBeOnIndex {
			warnings = append(warnings, "setup requests "+p.Name+" from a package index, which lacks your copy. "+textfmt.Steps(g.ownCopySteps(p)...))
		}
	}
	return lines, warnings
}

// requestedByName returns the local packages that the setup asks an index for, as far as rc can tell.
func (g *packageGraph) requestedByName() map[string]bool {
	if g.setup.manager != "" { // its files name the sources
		return nil
	}
	hasSource := g.setup.projectNames()
	var roots []venv.Requirement
	for _, pin := range g.setup.pins {
		switch {
		case pin.FromURL || strings.Contains(pin.Specifier, "+"):
			hasSource = append(hasSource, pin.Name)
			roots = append(roots, pin.Requirement)
		case g.setup.namesAlways(pin.Name):
			roots = append(roots, pin.Requirement)
		}
	}
	for _, p := range g.packages {
		if install, found := g.setup.installOf(p); found {
			hasSource = append(hasSource, p.Name)
			roots = append(roots, venv.Requirement{Name: p.Name, Extras: install.extras})
		}
	}
	requested := map[string]bool{}
	for name, requirements := range g.closure(roots) {
		requested[name] = true
		for _, r := range requirements {
			if r.FromURL {
				hasSource = append(hasSource, r.Name)
			}
		}
	}
	for _, name := range hasSource {
		delete(requested, name)
	}
	return requested
}

// ownCopySteps returns the steps that give a job the user's copy of a package. They never ask an
// index for its name, which may belong to a stranger there.
func (g *packageGraph) ownCopySteps(p *venv.Package) []string {
	steps, target := g.sourceOf(p)
	if target == "" {
		return steps
	}
	for _, pin := range g.setup.pins {
		if pin.Name == p.Name && !pin.FromURL && pin.replaces(p) {
			steps = append(steps, "Remove "+p.Name+pin.Specifier+" from "+pin.where)
		}
	}
	place := "before any line that needs it"
	if g.setup.manager != "" { // which would replace or remove it
		place = "at the end"
	}
	line := installerOf(g.Setup) + " " + target
	steps = append(steps, "Add this line to setup, "+place+":")
	needsOwn := func(r venv.Requirement) bool {
		dependency := g.byName[r.Name]
		return (dependency == nil && !r.Conditional) || (dependency != nil && !g.isPublic(dependency) && r.Name != p.Name)
	}
	if slices.ContainsFunc(g.requires[p.Name], needsOwn) {
		return append(steps, line+" --no-deps", DependenciesAdvice)
	}
	return append(steps, line)
}

// sourceOf returns the installer's arguments for the user's copy of a package, and any steps that
// must come first. Without arguments, the steps are the whole advice.
func (g *packageGraph) sourceOf(p *venv.Package) (steps []string, arguments string) {
	source := p.Source()
	relative := func(name string) string {
		name, _ = localpath.Below(g.setup.lastDir, name)
		if !strings.HasPrefix(name, ".") {
			name = "./" + name // an installer would look for a bare name on the index
		}
		return textfmt.ShellWord(name)
	}
	switch {
	case p.Dir != "" && g.uploadedProject(p.Dir) == "":
		return append([]string{"It is in " + g.describeMissing(p.Dir)}, g.adviseUpload(p.Dir)...), ""
	case p.Dir != "":
		return nil, "-e " + relative(p.Dir)
	case source.URL != "":
		return nil, textfmt.ShellWord(p.Name + " @ " + source.URL)
	case source.File != "":
		name, inside := localpath.Below(g.Top, resolved(source.File))
		if inside && (g.Uploaded == nil || g.Uploaded(name)) {
			return nil, relative(resolved(source.File))
		}
		copied := filepath.Join(g.setup.lastDir, filepath.Base(source.File))
		return []string{"Copy " + strconv.Quote(source.File) + " into the project"}, relative(copied)
	case packagelist.IsPrivateBuild(p.Version): // public indexes reject such versions
		return []string{"Find the URL of the index that has your build"}, "--extra-index-url URL " + textfmt.ShellWord(p.Name+"=="+p.Version)
	}
	return []string{"Copy its source code into the project, and install it with pip install -e"}, ""
}
