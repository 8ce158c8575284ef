package python

import (
	"path"
	"path/filepath"
	"slices"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/venv"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// This file lists what the host compares after the setup, whatever its installer: the local versions,
// and the files that the user has edited in site-packages.

// patchesDir is where the advice puts copies of edited files, in a directory for each package.
const patchesDir = "package-edits"

// checkedVersions returns a line for each package that has no Kept line in list, and one for Python.
func (g *packageGraph) checkedVersions(list packagelist.List) (lines packagelist.List) {
	kept := slices.DeleteFunc(slices.Clone(list), func(p packagelist.Package) bool { return p.Role != packagelist.Kept })
	chosen, fixed := g.chosenBySetup()
	exempt := g.closure(chosen)
	hasLock := slices.ContainsFunc(g.setup.lockFiles, g.receives)
	restoresLock := hasLock && g.setup.manager == "uv sync" && g.syncsWithUV()
	for _, p := range g.packages {
		line := packagelist.Package{Role: packagelist.Checked, Name: p.Name, Version: portableVersion(p)}
		if line.Version == "" || kept.Has(p.Name) || g.comesWithPython(p) || p.Origin == venv.Editable {
			continue
		}
		if !g.mayBePublished(p) {
			line.Version = p.Version
		}
		_, line.Exempt = exempt[p.Name]
		line.Exempt = line.Exempt || g.setup.upgradesAll
		isLocked := hasLock && !line.Exempt && g.setup.locked[p.Name] > 0
		line.Fixed = fixed[p.Name] || (isLocked && g.setup.locked[p.Name] == 1)
		switch {
		case g.isUnreleased(p):
			line.Exempt, line.Fixed = true, true
		case restoresLock && isLocked && line.Fixed:
			continue // both sides get the locked version
		case restoresLock && isLocked:
			line.Exempt = true
		}
		lines = append(lines, line)
	}
	if version := venv.PythonVersion(g.environment); version != "" && len(kept)+len(lines) > 0 {
		lines = append(lines, packagelist.Package{Role: packagelist.Runtime, Name: "python", Version: version})
	}
	return lines
}

// chosenBySetup returns the packages that the setup itself pins to another version, or upgrades. fixed
// contains those whose pin applies to every Python. A lock file does not count as a pin. Neither do the
// requirements that it was made from, because uv add writes a minimum version for each package.
func (g *packageGraph) chosenBySetup() (chosen []venv.Requirement, fixed map[string]bool) {
	usesLock := g.setup.lockFiles != nil || slices.ContainsFunc(g.setup.pins, func(pin setupPin) bool { return pin.inLock })
	chosen, fixed = g.replacedByConda(), map[string]bool{}
	if !usesLock {
		chosen = append(chosen, g.replacedByProjects()...)
	}
	for _, r := range chosen {
		fixed[r.Name] = !r.Conditional
	}
	for _, pin := range g.setup.pins {
		p := g.byName[pin.Name]
		switch {
		case p == nil, pin.inLock, usesLock && pin.where == pyprojectFile:
		case pin.replaces(p):
			chosen = append(chosen, pin.Requirement)
			fixed[p.Name] = fixed[p.Name] || !pin.Conditional
		case pin.reinstall:
			chosen = append(chosen, pin.Requirement)
		}
	}
	return chosen, fixed
}

// receives reports whether the job gets a local file.
func (s Submission) receives(file string) bool {
	name, inside := localpath.Below(s.Top, file)
	return inside && localpath.Exists(file) && (s.Uploaded == nil || s.Uploaded(name))
}

// editedFiles returns a line for each edit that the job must have too.
func (g *packageGraph) editedFiles() (lines packagelist.List) {
	for _, p := range g.packages {
		if g.comesWithPython(p) || packagelist.Accepts(g.Setup, p.Name) {
			continue
		}
		for _, edit := range g.edits[p.Name] {
			lines = append(lines, packagelist.Package{Role: packagelist.Edited, Name: p.Name, Path: edit.Path, Sum: edit.Sum})
		}
	}
	return lines
}

// editSteps returns the steps with which the setup repeats the edits in a package, or nil without any.
func (g *packageGraph) editSteps(p *venv.Package) (steps []suggest.Step) {
	dir := path.Join(patchesDir, p.Name)
	for _, edit := range g.edits[p.Name] {
		copied := filepath.Join(g.setup.lastDir, dir, edit.Path)
		steps = append(steps, suggest.Sequence("Copy your file into the project", []string{"mkdir", "-p", filepath.Dir(copied)}, []string{"cp", edit.File, copied}))
	}
	if steps == nil {
		return nil
	}
	// Overwriting a file in place would also change uv's cache, to which it is linked.
	line := "cp -R --remove-destination " + textfmt.ShellWord(dir+"/.") + ` "$(python -c 'import site; print(site.getsitepackages()[0])')"`
	return append(steps, suggest.AdviceList("Add this line at the end of setup:", line)...)
}
