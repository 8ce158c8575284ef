package python

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/venv"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// This file decides what the host requires of a setup: the local versions of public packages, and
// the user's own copies of all others.

// DependenciesAdvice follows the advice to install a package with --no-deps.
const DependenciesAdvice = "Install its dependencies in setup too, each from its own source"

// privateIndex begins the installer's arguments for a private build.
const privateIndex = "--index-url URL "

// mayBePublished reports whether the job may take p from an index.
func (g *packageGraph) mayBePublished(p *venv.Package) bool {
	return g.isPublic(p) || packagelist.Accepts(g.Setup, p.Name)
}

// publicVersions returns a Kept line for each such package that has a portable version.
func (g *packageGraph) publicVersions() (list packagelist.List) {
	for _, p := range g.packages {
		if version := portableVersion(p); version != "" && g.mayBePublished(p) && !g.comesWithPython(p) {
			list = append(list, packagelist.Package{Role: packagelist.Kept, Name: p.Name, Version: version})
		}
	}
	return list
}

// keptVersions returns the constraints for the setup. They omit each package of which the setup
// asks for another version or copy, and its dependencies. An option such as -U asks for that only if
// the command names the package, and never with another index: the newest release of a private
// name could be a stranger's.
func (g *packageGraph) keptVersions() (kept packagelist.List) {
	var replaced, upgraded []venv.Requirement
	for _, pin := range g.setup.pins {
		switch p := g.byName[pin.Name]; {
		case p == nil:
		case g.mayBePublished(p) && (pin.replaces(p) || (pin.reinstall && !pin.inList && g.source == "")):
			replaced = append(replaced, pin.Requirement)
		case pin.reinstall:
			upgraded = append(upgraded, pin.Requirement)
		}
	}
	free, held := g.closure(append(replaced, g.replacedByProjects()...)), g.closure(upgraded)
	for _, line := range g.publicVersions() {
		_, line.Always = held[line.Name]
		line.MinPython = g.byName[line.Name].MinPython
		if _, isFree := free[line.Name]; !isFree && !g.isUnreleased(g.byName[line.Name]) {
			kept = append(kept, line)
		}
	}
	return kept
}

// replacedByProjects returns the packages of which the setup's directories provide another copy, or
// probably require another version.
func (g *packageGraph) replacedByProjects() (replaced []venv.Requirement) {
	for _, r := range g.setup.likelyPins {
		if p := g.byName[r.Name]; p != nil && g.mayBePublished(p) && !satisfies(p.Version, r.Specifier) {
			replaced = append(replaced, r)
		}
	}
	for _, name := range g.setup.projectNames() {
		if p := g.byName[name]; p != nil && g.mayBePublished(p) {
			replaced = append(replaced, venv.Requirement{Name: name})
		}
	}
	return replaced
}

// isUnreleased reports whether the setup accepts a published package in place of a development version.
func (g *packageGraph) isUnreleased(p *venv.Package) bool {
	return !g.isPublic(p) && g.mayBePublished(p) && strings.Contains(p.Version, "dev")
}

func (pin setupPin) replaces(p *venv.Package) bool {
	return pin.FromURL || !satisfies(p.Version, pin.Specifier)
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
// The warnings name those requests before the job waits in the queue. rc does not refuse the job,
// because a program such as make may install the user's copy first. list is what the host installs.
func (g *packageGraph) ownCopies(list packagelist.List, otherIndex bool) (lines packagelist.List, warnings []suggest.Message) {
	requested := g.requestedByName()
	for _, p := range g.packages {
		if g.mayBePublished(p) {
			continue
		}
		lines = append(lines, packagelist.Package{Role: packagelist.Own, Name: p.Name, Version: p.Version, Commit: p.Source().Commit,
			FromDirectory: g.isFromDirectory(p)})
		if !requested[p.Name] {
			continue
		}
		if p.Version != "" {
			lines = append(lines, packagelist.Package{Role: packagelist.Kept, Name: p.Name, Version: p.Version})
		}
		mayBeOnIndex := otherIndex && p.Origin == venv.Index
		if !list.Has(p.Name) && !mayBeOnIndex {
			reason := "you installed it from another source"
			if p.Origin == venv.Legacy {
				reason = "rc cannot tell where your copy is from"
			}
			warnings = append(warnings, suggest.Textf("setup requests %s from a package index, but %s", p.Name, reason).With(suggest.AdviceList(g.ownCopySteps(p)...)...))
		}
	}
	return lines, warnings
}

// isFromDirectory reports whether p is from a directory of the user's, as opposed to the clone that
// pip makes inside the environment for "-e git+URL".
func (g *packageGraph) isFromDirectory(p *venv.Package) bool {
	_, isClone := localpath.Below(resolved(filepath.Join(g.environment, "src")), p.Dir)
	return p.Dir != "" && !isClone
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

// ownCopySteps returns the steps that give a job the user's copy of a package. They never ask a
// public index for its name, which may belong to a stranger there.
func (g *packageGraph) ownCopySteps(p *venv.Package) []string {
	steps, target := g.sourceOf(p)
	if target == "" {
		return steps
	}
	_, isInstalled := g.setup.installOf(p)
	for _, pin := range g.setup.pins {
		switch {
		case pin.Name != p.Name:
		case pin.FromURL && p.Dir != "" && !isInstalled:
			steps = append(steps, "Remove the URL of "+p.Name+" from "+pin.where)
		case !pin.FromURL && (pin.replaces(p) || (pin.reinstall && !pin.inList)):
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
	// A private index may lack the dependencies, and a second index would learn the private name.
	if strings.HasPrefix(target, privateIndex) || slices.ContainsFunc(g.requires[p.Name], needsOwn) {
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
		return []string{"Find the URL of the index that has your build"}, privateIndex + textfmt.ShellWord(p.Name+"=="+p.Version)
	case p.Origin == venv.Legacy: // before version 23.1, pip also installs source releases this way
		return []string{"If you installed it from an index, add this line to setup:", packagelist.AcceptPrefix + " " + p.Name,
			"Otherwise, copy its source code into the project, and install it with pip install -e"}, ""
	}
	return []string{"Copy its source code into the project, and install it with pip install -e"}, ""
}
