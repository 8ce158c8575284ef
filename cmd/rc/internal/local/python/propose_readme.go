package python

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// This file completes a proposal with what no list of packages declares.

var (
	// installLine matches a command in a README that is safe in a comment. The group has its arguments.
	installLine = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?m)^[ $]*(?:uv |python3? -m )?pip3? install ([-\w.,=<>'"\[\]/: ]{1,150}?) *(?:#.*)?\r?$`)
	})
	onlyPackages = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\w[\w.=-]*( \w[\w.=-]*)*$`) })
	namesIndex   = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?m)^\s*(-i |--(extra-)?index-url)`) })
	plainJAX     = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?m)(^|["' ])jax($|[\s"'=<>~;])`) })
)

// Setups without commands, for projects without and with local packages.
const (
	hostPackages = "# uses the packages of the host"
	noCommands   = "# nothing else to install"
)

// textOf returns the contents of lists, as far as they can be read.
func (f sentFiles) textOf(lists []requirementList) (all string) {
	for _, l := range lists {
		text, _ := f.read(l.file) // the build reports it
		all += text + "\n"
	}
	return all
}

// addAdvice gives Python code an environment in any case, and notes what a job may lack. declared is the text of
// pyproject.toml.
func (py *pythonProject) addAdvice(p *proposal, declared string) {
	if !p.localPackages {
		py.followReadme(p)
	} else if len(p.commands) == 0 {
		p.notes = append(p.notes, "Without a local environment, jobs get only what setup installs. To support", "such checkouts, add a line such as: uv pip install -r requirements.txt")
		p.commands = []string{noCommands}
	}
	if len(p.commands) == 0 && slices.ContainsFunc(py.names, func(name string) bool { return path.Ext(name) == ".py" }) {
		p.notes = append(p.notes, "To install packages, add a line such as: uv pip install torch")
		p.commands = []string{hostPackages}
	}
	all := declared + py.script + py.textOf(py.requirementLists()) + strings.Join(p.commands, "\n")
	usesJAX := plainJAX().MatchString(all) || py.hasRelease("jax")
	hasPlugin := strings.Contains(all, "jax[cuda") || py.hasRelease("jax-cuda12-plugin") || py.hasRelease("jax-cuda13-plugin")
	if usesJAX && !hasPlugin {
		p.notes = append(p.notes, "The default jax package is CPU-only. Add: uv pip install 'jax[cuda12]'")
	}
}

// followReadme installs the packages that the README names, or notes its extras.
func (py *pythonProject) followReadme(p *proposal) {
	readme := py.textOf([]requirementList{{file: "README.md"}, {file: "README.rst"}, {file: "README"}, {file: "readme.md"}})
	for _, m := range installLine().FindAllStringSubmatch(readme, -1) {
		if len(p.commands) > 0 && !strings.Contains(m[1], "[") {
			continue
		}
		p.notes = append(p.notes, "The README suggests: pip install "+m[1])
		if len(p.commands) == 0 && onlyPackages().MatchString(m[1]) {
			p.commands = []string{p.install + " " + m[1]}
		}
		break
	}
}
