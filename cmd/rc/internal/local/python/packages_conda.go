package python

import (
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/venv"
	"rcd/internal/jobenv/packagelist"
)

// This file decides what a job gets of the packages that conda installed.

// CondaAdvice follows the names of conda packages that a job lacks.
const CondaAdvice = "Check their names on PyPI, and add those that the job needs to its setup"

// readCondaPins reads the versions that an environment.yml requests from conda and from pip.
func (c *setupContents) readCondaPins(file string) {
	dir, name := filepath.Split(file)
	specs, pip, _ := readCondaFile(name, localText(dir, name)) // the build reports an invalid file
	c.conda = append(c.conda, specs...)
	for _, line := range pip {
		if strings.HasPrefix(line, "-") {
			c.readArguments(strings.Fields(line), dir, dir, name, true)
		} else {
			c.readTarget(line, dir, name, true)
		}
	}
}

// condaVersions returns the lines for a setup that runs conda: pins for conda's packages, and
// constraints for pip's. A package of which the setup asks for another version is free, with its
// dependencies.
func (g *packageGraph) condaVersions() (list packagelist.List) {
	var named []venv.Requirement
	for _, p := range g.packages {
		if slices.ContainsFunc(g.setup.conda, func(spec condaSpec) bool { return spec.name == p.CondaName }) {
			named = append(named, venv.Requirement{Name: p.Name})
		}
	}
	free, fromConda := g.closure(g.replacedByConda()), g.closure(named)
	for _, line := range g.keptVersions() {
		p := g.byName[line.Name]
		pin := packagelist.Package{Role: packagelist.Conda, Name: p.CondaName, Version: p.CondaVersion}
		switch _, isFree := free[p.Name]; {
		case isFree:
		case p.Origin != venv.Conda || pin.Check() != nil:
			list = append(list, line)
		case !slices.Contains(list, pin): // a conda package can contain several of Python's
			list = append(list, pin)
			// If the setup does not ask conda for the package, pip may install it. Other packages get
			// no constraint, because pip would replace a conda build that spells its version differently.
			isSameOnIndex := packagelist.Normalize(p.CondaName) == p.Name && p.CondaVersion == p.Version
			if _, isInstalled := fromConda[p.Name]; isSameOnIndex && !isInstalled {
				list = append(list, line)
			}
		}
	}
	// Conda adds setuptools to most environments, and programs import its pkg_resources.
	if p := g.byName["setuptools"]; p != nil && p.CondaName == p.Name && !g.setup.condaExcludes(p.Name, p.CondaVersion) {
		list = append(list, packagelist.Package{Role: packagelist.Conda, Name: p.Name, Version: p.CondaVersion})
	}
	python := venv.PythonVersion(g.environment)
	excludesPython := func(spec condaSpec) bool { return spec.name == "python" && !allowsMinor(spec.specifiers, python) }
	if !slices.ContainsFunc(g.setup.conda, excludesPython) {
		list = append(list, packagelist.Package{Role: packagelist.Conda, Name: "python", Version: python})
	}
	return list
}

// replacedByConda returns the packages of which the setup asks conda for another version.
func (g *packageGraph) replacedByConda() (replaced []venv.Requirement) {
	for _, p := range g.packages {
		if g.setup.condaExcludes(p.Name, p.Version) || g.setup.condaExcludes(p.CondaName, p.CondaVersion) {
			replaced = append(replaced, venv.Requirement{Name: p.Name})
		}
	}
	return replaced
}

func (c *setupContents) condaExcludes(name, version string) bool {
	return slices.ContainsFunc(c.conda, func(spec condaSpec) bool { return spec.name == name && !spec.allows(version) })
}

// allows reports whether a version meets one of the alternatives of a spec.
func (spec condaSpec) allows(version string) bool {
	return slices.ContainsFunc(strings.Split(spec.specifiers, "|"), func(specifiers string) bool { return satisfies(version, specifiers) })
}

// condaOnly returns PackagePlan.CondaOnly. It is empty if another tool provides the job's packages.
func (g *packageGraph) condaOnly() (names []string) {
	if g.setup.manager != "" || g.Image != "" {
		return nil
	}
	required := map[string]bool{"setuptools": true}
	for _, p := range g.packages {
		for _, r := range g.requires[p.Name] {
			required[r.Name] = required[r.Name] || r.Name != p.Name
		}
	}
	for _, p := range g.packages {
		if p.Origin == venv.Conda && !required[p.Name] && !g.provided[p.Name] && !slices.Contains(installers, p.Name) {
			names = append(names, p.Name)
		}
	}
	return names
}
