package diagnosis

import (
	"cmp"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/python"
	"rcd/internal/disk/nospace"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/jobenv/script"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// This file tells users where to declare the Python packages that their jobs lack.

// packages diagnoses a missing module or a failed setup. It also covers a successful job whose
// command installed a package, because that installation does not carry over to later jobs.
func (q *inquiry) packages() Diagnosis {
	j := q.Job
	if j.Setup == "" && (j.Mirror == nil || j.Hold != "") {
		return Diagnosis{}
	}
	installed := j.State == model.JobSucceeded.String() && j.Setup != "" && installedBy(j.Command) != ""
	if !installed && j.State != model.JobFailed.String() {
		return Diagnosis{}
	}
	if advice := q.newPackageAdvisor().advise(strings.Join(q.errors, "\n")); !advice.IsZero() {
		return Diagnosis{Cause: Packages, Advice: advice}
	}
	return Diagnosis{}
}

// installedBy returns the arguments of pip install if the command ends with that step, or "".
func installedBy(command []string) string {
	calls := script.Calls(command)
	if len(calls) == 0 {
		return ""
	}
	last := calls[len(calls)-1]
	words := append([]string{path.Base(last.File)}, last.Args...)
	at := slices.Index(words, "install")
	if at < 1 || strings.TrimRight(words[at-1], "0123456789.") != "pip" {
		return ""
	}
	for i, word := range words {
		words[i] = textfmt.ShellWord(word)
	}
	return strings.Join(words[at+1:], " ")
}

// packageAdvisor compares the setup of a job with its local project.
type packageAdvisor struct {
	local    *inquiry
	job      *wire.Job
	commands string // the setup without comment lines
	top, dir string // the synced directory, and the one in which the setup runs; "" if unknown
}

func (q *inquiry) newPackageAdvisor() packageAdvisor {
	j, top := q.Job, q.Root
	a := packageAdvisor{local: q, job: j, top: top, dir: top}
	a.commands = strings.TrimSpace(regexp.MustCompile(`(?m)^\s*#.*`).ReplaceAllString(j.Setup, ""))
	if m := regexp.MustCompile(`^cd '?([^'\n;&]*[^'\s;&])`).FindStringSubmatch(a.commands); m != nil && top != "" {
		a.dir = filepath.Join(top, m[1])
	}
	return a
}

func (a packageAdvisor) has(name string) bool {
	return a.dir != "" && a.local.file(filepath.Join(a.dir, name)).Exists
}

// setupName returns where the user edits the setup.
func (a packageAdvisor) setupName() string {
	if a.dir != "" && !a.has(".rc.yaml") && !a.local.file(filepath.Join(a.top, ".rc.yaml")).Exists {
		return "--setup"
	}
	return "setup in .rc.yaml"
}

// installer returns the command that the setup should use for more packages.
func (a packageAdvisor) installer() string {
	if a.job.Image == "" && (a.commands == "" || strings.Contains(a.commands, "uv ")) {
		return "uv pip install"
	}
	return "pip install"
}

// addToSetup returns the step that adds an installation to the setup.
func (a packageAdvisor) addToSetup(args string) string {
	if a.commands == "" || strings.Contains(strings.TrimSpace(a.job.Setup), "\n") {
		return fmt.Sprintf("add this line to %s: %s %s", a.setupName(), a.installer(), args)
	}
	return fmt.Sprintf("append this to %s: && %s %s", a.setupName(), a.installer(), args)
}

// declare returns the step that makes all later jobs install packages. args are as for pip install.
func (a packageAdvisor) declare(args string) string {
	list := regexp.MustCompile(`[\w./-]*(requirements[\w./-]*\.txt|environment\.ya?ml)`).FindString(a.commands)
	switch {
	case strings.Contains(" "+args, " -"), strings.HasPrefix(args, "."):
	case strings.Contains(a.commands, "uv sync"):
		return "run this locally: uv add " + args
	case strings.Contains(a.commands, "poetry install"):
		return "run this locally: poetry add " + args
	case strings.Contains(a.commands, "pixi "):
		return "run this locally: pixi add " + args
	case pylockName.MatchString(a.commands):
		return "add " + strings.ReplaceAll(args, "'", "") + " to your dependencies, and regenerate " + pylockName.FindString(a.commands)
	case list != "":
		return "add " + strings.ReplaceAll(args, "'", "") + " to " + list
	}
	return a.addToSetup(args)
}

// unusedList returns a local file of dependencies if the setup installs from no file, or "".
func (a packageAdvisor) unusedList() string {
	readsList := regexp.MustCompile(`requirements|pylock|sync|poetry|pixi|env create`).MatchString(a.commands)
	switch {
	// Suggest pylock.toml only with uv, because few hosts have a pip that can read it.
	case !readsList && a.has("pylock.toml") && strings.HasPrefix(a.installer(), "uv "):
		return "pylock.toml"
	case !readsList && a.has("requirements.txt"):
		return "requirements.txt"
	case a.commands == "" && a.has("uv.lock"):
		return "pyproject.toml"
	}
	return ""
}

// scriptDir returns the local directory of the job's Python script, or else its working directory.
func (a packageAdvisor) scriptDir() string {
	cwd := filepath.Join(a.top, a.job.Cwd)
	for _, call := range script.Calls(a.job.Command) {
		for _, word := range append([]string{call.File}, call.Args...) {
			if path.Ext(word) == ".py" {
				return filepath.Dir(filepath.Join(cwd, call.Dir, word))
			}
		}
	}
	return cwd
}

// subproject returns the nested project that contains the job's script, relative to a.dir. It returns
// "" if there is none, or if the setup already installs it.
func (a packageAdvisor) subproject() string {
	dir, inside := localpath.Below(a.dir, a.scriptDir())
	if !inside || strings.Contains(a.commands, "--all-packages") {
		return ""
	}
	for ; dir != "."; dir = path.Dir(dir) {
		if regexp.MustCompile(`[\s/'"=]` + regexp.QuoteMeta(dir) + `([\s/'";[]|$)`).MatchString(a.commands) {
			return ""
		}
		if a.has(dir+"/requirements.txt") || a.has(dir+"/pyproject.toml") || a.has(dir+"/environment.yml") {
			return dir
		}
	}
	return ""
}

// advise returns the advice for the end of the job's output, if any.
func (a packageAdvisor) advise(output string) suggest.Message {
	module := ""
	if all := regexp.MustCompile(`(?m)(?:Error|python[\d.]*)\S*: .*?No module named '?(\w[\w.]*)`).FindAllStringSubmatch(output, -1); all != nil {
		module = all[len(all)-1][1]
	}
	if a.job.SetupFailed {
		return a.afterFailedSetup(output, module)
	}
	if a.job.State == model.JobSucceeded.String() {
		return suggest.Text("packages that a job installs last only for that job; to keep them, " + a.declare(installedBy(a.job.Command)))
	}
	if module == "" {
		return a.forChangedPackage(output)
	}
	return a.forModule(module)
}

// ownSource returns "." or "src" if that directory contains a top-level module, or else "".
func (a packageAdvisor) ownSource(module string) string {
	for _, source := range []string{".", "src"} {
		isPackage := a.dir != "" && a.local.hasPython(filepath.Join(a.dir, source, module))
		if isPackage || a.has(path.Join(source, module+".py")) {
			return source
		}
	}
	return ""
}

// forModule returns the advice for a missing module. It rules out the user's own code first, because
// a published package with the same name would be someone else's.
func (a packageAdvisor) forModule(module string) suggest.Message {
	missing := fmt.Sprintf("the job's environment has no module %q", module)
	problem := missing + "; "
	parent, _, isSubmodule := strings.Cut(module, ".")
	p, isInstalled := a.provider(module)
	// Python found the parent module, so the job probably has another version of its package. That
	// does not follow for a namespace such as google, which several packages share.
	if isSubmodule && len(a.module(parent).Packages) == 1 {
		if advice := a.forOtherVersion(parent); !advice.IsZero() {
			return advice
		}
		isInstalled = isInstalled && p.Direct
	}
	if isInstalled && p.Direct {
		return a.forLibrary(missing, p)
	}
	if !isInstalled && !isSubmodule {
		if steps := a.forDirectory(module); steps != nil {
			return suggest.Text(missing).With(steps...)
		}
	}
	if source := a.ownSource(parent); source != "" && !isInstalled {
		return suggest.Text(problem + "it is part of your project, so check that git does not ignore it, and add --env PYTHONPATH=" + a.pathTo(source))
	}
	if dir := a.subproject(); dir != "" {
		step := "submit from that directory"
		if !a.has(path.Join(dir, ".rc.yaml")) {
			step = "run rc init in that directory and submit from there"
		}
		return suggest.Text(problem + fmt.Sprintf("%q declares its own dependencies, so %s", dir, step))
	}
	if advice := a.optionalAdvice(module); advice != "" {
		return suggest.Text(problem + advice)
	}
	if list := a.unusedList(); list != "" {
		return suggest.Text(problem + "the setup does not install " + list + ", so " + a.addToSetup("-r "+list))
	}
	if isInstalled {
		return a.forIndexPackage(missing, p)
	}
	if isSubmodule && python.DistributionOf(module) == "" {
		return suggest.Text(problem + "check the version and extras of " + parent + " that " + a.setupName() + " installs")
	}
	if a.local.GotLocalPackages && a.plan().Environment != "" {
		return withAdvice(missing, "Your local environment lacks it too", "A local pip install is enough: the next rc run gets the package")
	}
	if name := python.DistributionOf(module); name != "" {
		return suggest.Text(problem + a.declare(textfmt.ShellWord(name)))
	}
	return suggest.Text(problem + "if its package has the same name, " + a.declare(module))
}

// pathTo returns the path from the job's working directory to a directory of the project.
func (a packageAdvisor) pathTo(name string) string {
	relative, _ := filepath.Rel(filepath.Join(a.top, a.job.Cwd), filepath.Join(a.dir, name)) // both are absolute
	return textfmt.ShellWord(filepath.ToSlash(relative))
}

// spaceAdvice returns the advice for an environment that did not fit on its host, if any.
func (a packageAdvisor) spaceAdvice(output string) suggest.Message {
	host := a.job.Host()
	switch nospace.In(output) {
	case nospace.Quota:
		return suggest.Textf("the environment exceeds your disk quota on %s", host).With(
			suggest.Advice("Delete files there, or ask an operator to raise the quota"), suggest.RC("List your volumes", "volume", "list"))
	case nospace.Disk:
		return suggest.Textf("the environment does not fit on %s's disk", host).With(
			suggest.Advice("Free some space, or use another host"), suggest.RC("See what uses the disk", "describe", host))
	}
	return suggest.Message{}
}

func (a packageAdvisor) afterFailedSetup(output, module string) suggest.Message {
	// Check this first, because a full disk can also cause the errors below.
	if advice := a.spaceAdvice(output); !advice.IsZero() {
		return advice
	}
	// The host has explained these failures. The advice below, to unpin a package, could install a stranger's.
	logged := func(text string) bool { return strings.Contains(a.local.Log, text) }
	if logged(packagelist.NotOwnCopy) || logged(packagelist.NotEdited) || logged(packagelist.NotLocalVersion) {
		return a.forOwnCopies(a.local.Log)
	}
	if advice := a.localPathAdvice(output); !advice.IsZero() {
		return advice
	}
	says := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(output) }
	lock := pylockName.FindString(a.commands)
	switch {
	case lock != "" && says(`wheel for the current platform|incompatible with the .pylock`):
		return suggest.Text(lock + " does not cover this host's platform or Python version; regenerate it for all platforms with uv pip compile --universal, or write its Python version to .python-version")
	case module == "distutils", says(`(?i)requires a different python|current Python version|Python\s+(ABI|version|implementation)\s+tag|ImpImporter`):
		return suggest.Text("a package does not support this Python version; change the package's version, or write a Python version that it supports to .python-version")
	case module != "" && says(`(?i)failed to build|to build (wheel|editable)|egg_info|build backend returned an error|metadata-generation-failed`):
		name, _, _ := strings.Cut(module, ".")
		p, _ := a.provider(name)
		if p.Direct {
			return withAdvice("a package needs your local "+p.Name+" to build",
				"In "+a.setupName()+", add --no-build-isolation to the failed command",
				"Before that command, install setuptools, wheel and your copy of "+p.Name)
		}
		return suggest.Textf("a package needs %q to build; edit %s: add --no-build-isolation to the failed command, and run this before it: %s setuptools wheel %s",
			name, a.setupName(), a.installer(), textfmt.ShellWord(cmp.Or(p.Name, python.DistributionOf(name), name)))
	// After its last retry, pip reports an unreachable index as a package without versions.
	case says(`(?s)Retry\(total=0,.*from versions: none`), says(`error sending request for url.*\s*(.*(?i:cause|─▶|hint|help).*\s*)*(rc: .*\s*)*$`):
		return suggest.Text("the host could not connect to a package server; check the index URL, or ask an administrator about the host's network, proxy and certificates")
	case says(`No solution found|No matching distribution|ResolutionImpossible`):
		list := regexp.MustCompile(`[\w./-]*requirements[\w./-]*\.txt`).FindString(a.commands)
		return suggest.Text("the requirements cannot be resolved; correct or unpin the package that the installer names, in " + cmp.Or(list, "your dependencies or "+a.setupName()))
	case says(`No interpreter found for Python.*\s*(\S*hint.*\s*)*(rc: .*\s*)*$`): // not the attempt before a fallback
		return suggest.Text("this host lacks the required Python version; ask an operator to install it, or change .python-version, which may be in a parent directory")
	case a.has(".rc.yaml"):
		return suggest.Text("to change the commands that failed, edit setup in .rc.yaml")
	}
	return suggest.Message{}
}
