package diagnosis

import (
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/python"
	"rcd/internal/files/worktree"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/wire/errorlog"
)

// This file bases the advice about a module on what provides it on the user's machine.

// plan returns what a job would get from the local environment. It is empty if there is none.
func (a packageAdvisor) plan() python.PackagePlan {
	if a.top == "" {
		return python.PackagePlan{}
	}
	return lookUp(a.local.Plans, a.top, &a.local.unknown.Plans)
}

func (a packageAdvisor) module(name string) Module {
	if a.top == "" {
		return Module{}
	}
	return lookUp(a.local.Modules, name, &a.local.unknown.Modules)
}

// provider returns the local package that contains a module. If several do, it prefers one that is
// not from an index, and then one that the user installed by name.
func (a packageAdvisor) provider(module string) (python.LocalPackage, bool) {
	plan, names := a.plan(), a.module(module).Packages
	all := slices.DeleteFunc(slices.Clone(plan.Installed), func(p python.LocalPackage) bool { return !slices.Contains(names, p.Name) })
	if len(all) == 0 {
		return python.LocalPackage{}, false
	}
	at := slices.IndexFunc(all, func(p python.LocalPackage) bool { return p.Direct })
	if at < 0 {
		at = slices.IndexFunc(all, func(p python.LocalPackage) bool { return slices.Contains(a.undeclared(), p.Name) })
	}
	return all[max(at, 0)], true
}

// leftOut returns why rc does not install a local package, or "".
func (a packageAdvisor) leftOut(name string) string {
	for _, p := range a.plan().LeftOut {
		if p.Name == name {
			return p.Reason
		}
	}
	return ""
}

// undeclared returns the local top-level packages that the setup lacks and can install by name.
func (a packageAdvisor) undeclared() (names []string) {
	for _, p := range a.plan().Undeclared {
		names = append(names, p.Name)
	}
	return names
}

// keyStep returns the advice to turn on the local-packages option. It returns "" if the option
// would change nothing, or if the user has turned it off.
func (a packageAdvisor) keyStep() string {
	isDecided := a.local.GotLocalPackages || a.local.DeclinedLocalPackages
	if plan := a.plan(); plan.Environment == "" || plan.CompareOnly != "" || isDecided {
		return ""
	}
	if a.setupName() == "--setup" {
		return "Use your local packages: add --local-packages to rc run"
	}
	return "Use your local packages: add local-packages: true to defaults in .rc.yaml"
}

// withSteps returns a problem and its solutions: keyStep if it applies, and then step.
func (a packageAdvisor) withSteps(problem, step string) suggest.Message {
	if key := a.keyStep(); key != "" {
		return withAdvice(problem, key, "Or "+step)
	}
	return withAdvice(problem, capitalized(step))
}

// withAdvice returns a problem with steps that have no command.
func withAdvice(problem string, advice ...string) suggest.Message {
	return suggest.Text(problem).With(suggest.AdviceList(advice...)...)
}

func capitalized(step string) string { return strings.ToUpper(step[:1]) + step[1:] }

// forIndexPackage returns the advice for a missing module whose local package is from an index.
func (a packageAdvisor) forIndexPackage(problem string, p python.LocalPackage) suggest.Message {
	if p.Conda {
		return withAdvice(problem, "Conda installed your "+p.Name+", so rc does not install it",
			"If "+a.setupName()+" runs conda, add the package to environment.yml", "Otherwise, check its name on PyPI, and add it to "+a.setupName())
	}
	if a.leftOut(p.Name) != "" {
		return a.forLeftOut(problem, p)
	}
	if a.local.GotLocalPackages {
		return withAdvice(problem,
			"If you installed "+p.Name+" after submitting, use rc run again",
			"Otherwise, "+a.declare(p.Name))
	}
	names := append([]string{p.Name}, slices.DeleteFunc(a.undeclared(), func(name string) bool { return name == p.Name })...)
	if len(names) > 1 {
		problem += fmt.Sprintf(", and lacks %d local packages", len(names))
	}
	step := a.declare(strings.Join(names, " "))
	if strings.Contains(a.commands, "environment.y") { // pip installed these, and conda may lack them
		step = a.addToSetup(strings.Join(names, " "))
	}
	advice := a.withSteps(problem, step)
	if a.plan().OtherIndex {
		advice = advice.With(python.PrivateIndexAdvice...)
	}
	return advice
}

// forLeftOut explains why rc does not install a package. It suggests no command that would ask the
// index for a dependency, which may be private.
func (a packageAdvisor) forLeftOut(problem string, p python.LocalPackage) suggest.Message {
	cause := "Your local " + p.Name + " " + a.leftOut(p.Name)
	if p.Editable {
		return withAdvice(problem, cause, capitalized(a.installDirectory(p.Dir))+" --no-deps", python.DependenciesAdvice)
	}
	return withAdvice(problem, cause, "Install it and its dependencies from their sources in "+a.setupName())
}

// forLibrary returns the advice for a missing module whose local package is from a path, URL or
// repository. It never suggests the package's name, which on an index may belong to a stranger.
func (a packageAdvisor) forLibrary(problem string, p python.LocalPackage) suggest.Message {
	if p.Dir == "" {
		return withAdvice(problem, "Your "+p.Name+" is from a file or URL, or is a private build").With(suggest.AdviceList(p.Steps...)...)
	}
	inProject, inside := localpath.Below(a.top, p.Dir)
	if !inside {
		return withAdvice(problem,
			fmt.Sprintf("You installed %s from %q, which is not uploaded", p.Name, p.Dir),
			"Move it into the project, and install it from there with pip install -e")
	}
	install := a.installDirectory(p.Dir)
	switch {
	case p.Path == "":
		line := "!" + worktree.Pattern(inProject+"/")
		return withAdvice(problem, "Its directory is ignored; add this line to .rcignore: "+line, "Then "+install)
	case p.Editable && a.leftOut(p.Name) != "":
		return a.forLeftOut(problem, p)
	case p.Editable:
		return a.withSteps(problem, install)
	}
	return withAdvice(problem, "It is your own package", capitalized(install))
}

// forOwnCopies returns the advice for a build that the host failed because its setup does not
// install the user's own copies or make their edits, if any.
// Only this machine knows where they are from.
func (a packageAdvisor) forOwnCopies(log string) suggest.Message {
	var names []string
	var steps []suggest.Step
	for _, p := range a.plan().Installed {
		if p.Direct && strings.Contains(log, packagelist.NotOwnCopy+p.Name+",") {
			names, steps = append(names, p.Name), append(steps, suggest.AdviceList(p.Steps...)...)
		} else if p.EditSteps != nil && strings.Contains(log, packagelist.NotEdited+p.Name+",") {
			names, steps = append(names, p.Name), append(steps, p.EditSteps...)
		}
	}
	if names == nil {
		return suggest.Message{}
	}
	return suggest.Text("the job needs your own copy of " + strings.Join(names, ", ")).With(steps...)
}

// installDirectory returns the step that makes the setup install a directory of the project.
func (a packageAdvisor) installDirectory(dir string) string {
	relative, _ := filepath.Rel(a.dir, dir) // both are absolute
	relative = filepath.ToSlash(relative)
	if relative != "." && relative != ".." && !strings.HasPrefix(relative, "../") {
		relative = "./" + relative // an installer would look for a bare name on the index
	}
	return a.addToSetup("-e " + textfmt.ShellWord(relative))
}

// forDirectory returns the steps for a module that a subdirectory of the project may provide, or nil.
func (a packageAdvisor) forDirectory(module string) []suggest.Step {
	importDir := ""
	for _, name := range a.module(module).Paths {
		full := filepath.Join(a.top, name)
		parent := filepath.Dir(full)
		candidates := []string{parent, full}
		if filepath.Base(parent) == "src" {
			candidates = append(candidates, filepath.Dir(parent))
		}
		for _, dir := range candidates {
			isInstallable := a.local.file(filepath.Join(dir, "pyproject.toml")).Exists || a.local.file(filepath.Join(dir, "setup.py")).Exists
			if isInstallable && dir != a.dir {
				return suggest.AdviceList("It is part of your project", capitalized(a.installDirectory(dir)))
			}
		}
		// Skip single files: one such as tools/wandb.py often wraps the missing package instead of
		// providing it.
		if importDir == "" && path.Ext(name) != ".py" {
			importDir = name
		}
	}
	if importDir == "" || a.ownSource(module) != "" || python.DistributionOf(module) != "" {
		return nil
	}
	parent, _ := filepath.Rel(a.dir, filepath.Join(a.top, path.Dir(importDir))) // both are absolute
	return suggest.AdviceList(
		fmt.Sprintf("If it is %q, add --env PYTHONPATH=%s", importDir, a.pathTo(parent)),
		"If it is a published package, "+a.declare(module))
}

var (
	// changedModule captures the top-level module that lacks a name which the program expects.
	changedModule = regexp.MustCompile(`(?:ImportError: cannot import name '\w+' from|AttributeError: module) '(\w+)`)
	// changedAPI matches the other errors that a different version of a package typically causes.
	changedAPI = regexp.MustCompile(`(?m)^\W*(?:\[rank\d+\]: )?(?:ImportError|AttributeError): `)
	// lastFrame captures the file of the innermost frame, when applied to the end of a traceback.
	lastFrame      = regexp.MustCompile(`(?s).*File "([^"\n]+)", line \d+`)
	installedFrame = regexp.MustCompile(`/site-packages/(\w+)`)
)

// forChangedPackage returns the advice for an import or attribute error in a package, if any.
func (a packageAdvisor) forChangedPackage(output string) suggest.Message {
	if m := changedModule.FindStringSubmatch(output); m != nil {
		return a.forOtherVersion(m[1])
	}
	// An object without an attribute is usually the program's own mistake.
	if !changedAPI.MatchString(output) || strings.Contains(output, "object has no attribute") {
		return suggest.Message{}
	}
	frame := lastFrame.FindStringSubmatch(strings.Join(errorlog.PlainLines(a.local.Log), "\n"))
	if frame == nil {
		return suggest.Message{}
	}
	if m := installedFrame.FindStringSubmatch(frame[1]); m != nil {
		return a.forOtherVersion(m[1])
	}
	return suggest.Message{}
}

// forOtherVersion suggests the local-packages option if the job's version of a module may differ
// from the local one, and the option would fix that. Otherwise it returns the zero Message.
func (a packageAdvisor) forOtherVersion(module string) suggest.Message {
	p, found := a.provider(module)
	if !found || a.keyStep() == "" || a.leftOut(p.Name) != "" || p.Pinned {
		return suggest.Message{}
	}
	problem := "the job's " + p.Name + " may differ from your local one"
	if p.Direct {
		return a.withSteps(problem, a.installDirectory(p.Dir))
	}
	version, _, _ := strings.Cut(p.Version, "+") // an index has no builds such as +cpu
	return a.withSteps(problem, a.declare(textfmt.ShellWord(packagelist.Package{Name: p.Name, Version: version}.Pin())))
}
