package python

import (
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/venv"
	"rcd/internal/jobenv/packagelist"
)

// This file decides which local packages a job installs by name, and which it must not request.

// installers come with every environment, so their local versions say nothing about the project.
var installers = []string{"pip", "uv", "wheel"}

// gpuLibraries are the prefixes of NVIDIA's libraries. Their versions follow the build of PyTorch or
// JAX, which differs between platforms.
var gpuLibraries = []string{"nvidia-cu", "nvidia-nccl", "nvidia-nv", "cuda-toolkit", "cuda-bindings"}

// packageGraph is the local packages, their requirements, and what the setup does about them.
type packageGraph struct {
	Submission
	environment string
	packages    []*venv.Package // sorted by name
	byName      map[string]*venv.Package
	setup       *setupContents
	source      string // see otherSource
	// requires contains each package's requirements, including those under an extra that another
	// package requests.
	requires map[string][]venv.Requirement
	provided map[string]bool   // the setup installs it, directly or as a dependency
	leftOut  map[string]string // the reason for each package that the job must not request
	edits    map[string][]venv.Edit
}

func newPackageGraph(s Submission, environment string, packages []*venv.Package) *packageGraph {
	g := &packageGraph{Submission: s, environment: environment, packages: packages, setup: readSetup(s),
		byName: map[string]*venv.Package{}, provided: map[string]bool{}, leftOut: map[string]string{}}
	var all []venv.Requirement
	declared := slices.Clone(g.setup.named)
	for _, p := range packages {
		g.byName[p.Name] = p
		all = append(all, venv.Requirement{Name: p.Name})
		if install, found := g.setup.installOf(p); found {
			declared = append(declared, venv.Requirement{Name: p.Name, Extras: install.extras})
		}
	}
	g.requires = g.closure(all)
	for name := range g.closure(declared) {
		g.provided[name] = true
	}
	g.source = g.otherSource()
	g.leaveOut()
	return g
}

// closure returns the local packages that the requirements in pending need, directly or indirectly.
// It maps each package's name to its requirements, including those of requested extras.
func (g *packageGraph) closure(pending []venv.Requirement) map[string][]venv.Requirement {
	found := map[string][]venv.Requirement{}
	visited := map[[2]string]bool{}
	for ; len(pending) > 0; pending = pending[1:] {
		p := g.byName[pending[0].Name]
		for _, extra := range append([]string{""}, pending[0].Extras...) {
			if p == nil || visited[[2]string{p.Name, extra}] {
				continue
			}
			visited[[2]string{p.Name, extra}] = true
			var applying []venv.Requirement
			for _, r := range p.Requires {
				if (extra == "" && len(r.Under) == 0) || slices.Contains(r.Under, extra) {
					applying = append(applying, r)
				}
			}
			found[p.Name] = append(found[p.Name], applying...)
			pending = append(pending, applying...)
		}
	}
	return found
}

// isPublic reports whether p is a published release, as opposed to the user's own copy. A legacy
// installation records no origin, so it counts only if a package from an index requires it.
func (g *packageGraph) isPublic(p *venv.Package) bool {
	switch {
	case p.Origin == venv.Conda:
		return true
	case packagelist.IsPrivateBuild(p.Version):
		return false
	case p.Origin != venv.Legacy:
		return p.Origin == venv.Index
	}
	isIt := func(r venv.Requirement) bool { return r.Name == p.Name }
	return slices.ContainsFunc(g.packages, func(other *venv.Package) bool {
		return other.Origin == venv.Index && slices.ContainsFunc(other.Requires, isIt)
	})
}

// leaveOut fills leftOut. It also excludes every package that depends on an excluded one, because
// installing the dependent would request the excluded name from the index.
func (g *packageGraph) leaveOut() {
	for _, p := range g.packages {
		if reason := g.ownReason(p); reason != "" {
			g.leftOut[p.Name] = reason
		}
	}
	for changed := true; changed; {
		changed = false
		for _, p := range g.packages {
			for _, r := range g.requires[p.Name] {
				if g.leftOut[p.Name] == "" && g.leftOut[r.Name] != "" {
					g.leftOut[p.Name] = "requires " + r.Name + ", which rc does not install"
					changed = true
				}
			}
		}
	}
}

// ownReason returns why p itself must be left out, or "". Unlike leaveOut, it does not consider
// whether p's dependencies are left out.
func (g *packageGraph) ownReason(p *venv.Package) string {
	switch {
	case p.Origin == venv.Editable && g.uploadedProject(p.Dir) == "":
		return "is installed from " + g.describeMissing(p.Dir)
	case p.Origin == venv.Editable:
		// A dependency can be missing locally after an installation with --no-deps. It may be a
		// private package, whose name must not be requested from the index.
		for _, r := range g.requires[p.Name] {
			if g.byName[r.Name] == nil && !r.Conditional && !g.setup.names(r.Name) {
				return "requires " + r.Name + ", which is not installed locally"
			}
		}
		return ""
	case p.Origin == venv.Direct:
		return "was installed from a path, URL or repository"
	case p.Origin == venv.Conda:
		return ""
	case packagelist.IsPrivateBuild(p.Version):
		return "is the private build " + p.Version
	case !g.isPublic(p):
		return "has no record of where it was installed from"
	}
	if twin := g.setup.gpuTwinOf(p.Name); twin != "" {
		return "would conflict with " + twin
	}
	return ""
}

// mayInstall reports whether the host may install p. It never requests a package of conda by name,
// because an index may have a stranger's package of that name.
func (g *packageGraph) mayInstall(p *venv.Package) bool {
	return g.leftOut[p.Name] == "" && p.Origin != venv.Conda
}

// comesWithPython reports whether p was probably created with its environment. That includes
// setuptools if conda installed it, and in a virtual environment before Python 3.12.
func (g *packageGraph) comesWithPython(p *venv.Package) bool {
	switch {
	case p.Name != "setuptools":
		return slices.Contains(installers, p.Name)
	case venv.IsConda(g.environment):
		return p.Origin == venv.Conda
	}
	return !allowsMinor(">=3.12", venv.PythonVersion(g.environment))
}

// list returns what the host installs, and the top-level packages that the setup lacks.
func (g *packageGraph) list() (list packagelist.List, undeclared []packagelist.Package) {
	top, certain := g.topLevel()
	for _, p := range g.packages {
		entry := packagelist.Package{Role: packagelist.Dependency, Name: p.Name, Version: portableVersion(p)}
		switch {
		case !g.mayInstall(p) || (slices.Contains(installers, p.Name) && p.Origin != venv.Editable):
			continue
		case p.Origin == venv.Editable:
			entry.Role = packagelist.Editable
			entry.Path = g.uploadedProject(p.Dir)
		case p.Name == "setuptools" && top[p.Name]:
			if g.comesWithPython(p) {
				continue
			}
			entry.Role = packagelist.TopLevel
		case top[p.Name]:
			entry.Role = packagelist.TopLevel
			if !g.provided[p.Name] {
				undeclared = append(undeclared, entry)
			}
		case !certain[p.Name] && len(g.requires[p.Name]) == 0 && p.Portable() && !g.setup.namesConditionally(p.Name):
			// This dependency is required only on some platforms, like colorama on Windows, but the
			// user's code may import it. It is pure Python without dependencies, so it is safe to
			// install on any host.
			entry.Role = packagelist.TopLevel
		}
		if entry.Role != packagelist.Dependency || entry.Version != "" {
			list = append(list, entry)
		}
	}
	return list, undeclared
}

// topLevel returns two sets of package names. top contains the packages to install by name, and
// certain contains the packages that another package requires on every platform.
func (g *packageGraph) topLevel() (top, certain map[string]bool) {
	top, certain = map[string]bool{}, map[string]bool{}
	required := map[string]bool{}
	// covers reports whether a requirement of p already installs the package, so that it need not be top-level.
	// The dependencies of a package that the host does not install become top-level, except for
	// platform-specific ones. So do those that only some Python versions require: the user may have
	// installed one for another version, and it works on every platform.
	covers := func(p *venv.Package, r venv.Requirement) bool {
		return r.ByPlatform || (!r.Conditional && g.mayInstall(p))
	}
	for _, p := range g.packages {
		for _, r := range g.requires[p.Name] {
			if r.Name != p.Name && covers(p, r) {
				required[r.Name] = true
				certain[r.Name] = certain[r.Name] || !r.Conditional
			}
		}
	}
	reached := map[string]bool{}
	var reach func(name string)
	reach = func(name string) {
		if reached[name] {
			return
		}
		reached[name] = true
		for _, r := range g.requires[name] {
			if covers(g.byName[name], r) {
				reach(r.Name)
			}
		}
	}
	for _, p := range g.packages {
		switch {
		case !g.mayInstall(p) || p.Origin == venv.Editable:
			reach(p.Name)
		case g.setup.namesConditionally(p.Name): // the setup knows where it applies
			reach(p.Name)
		case !required[p.Name] || (!certain[p.Name] && p.Requested()):
			top[p.Name] = true
			reach(p.Name)
		}
	}
	// The remaining packages are in a dependency cycle, or required by one. Installing one member of
	// each cycle by name covers them all.
	for _, p := range g.packages {
		if reached[p.Name] {
			continue
		}
		if _, inCycle := g.closure(slices.Clone(g.requires[p.Name]))[p.Name]; inCycle {
			top[p.Name] = true
			reach(p.Name)
		}
	}
	return top, certain
}

// portableVersion returns the version to request on another platform, or "" to let the resolver choose.
func portableVersion(p *venv.Package) string {
	isLibrary := slices.ContainsFunc(gpuLibraries, func(prefix string) bool { return strings.HasPrefix(p.Name, prefix) })
	if isLibrary || p.Name == "triton" {
		return ""
	}
	version, _, _ := strings.Cut(p.Version, "+")
	return version
}
