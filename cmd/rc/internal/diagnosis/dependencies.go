package diagnosis

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"rcd/cmd/rc/internal/local/python"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// This file finds the declaration behind a missing package in the project's dependency files.

var (
	pylockName = regexp.MustCompile(`[\w./-]*pylock\.(?:[\w-]+\.)?toml`)
	// listName captures the name of a requirements file after an option such as -r, either in a
	// setup or in another requirements file.
	listName = regexp.MustCompile(`(?m)(?:^|\s)(?:-[rcf]|--requirement|--constraint|--file)[ =]*['"]?([\w./-]+\.(?:txt|in|ya?ml))`)
	// absolutePath matches the path in a line such as "six @ file:///work" or "-e /home/ann/lib".
	absolutePath = regexp.MustCompile(`^[\s-]*(?:(?:e|editable)[ =]+)?(?:[\w.\[\], -]+@\s*)?(?:file://)?(/[^\s#;\[]+)`)
	// variant matches the parts of a package's name that its module usually lacks.
	variant = regexp.MustCompile(`^python-|(?:-(?:python|py|core|contrib|headless|binary|cpu|gpu|cu(?:da)?\d\w*))+$`)
)

// text returns the contents of a file in the setup's directory, or "".
func (a packageAdvisor) text(name string) string {
	if a.dir == "" {
		return ""
	}
	return a.local.text(filepath.Join(a.dir, name))
}

// optionalPart is an extra or a dependency group.
type optionalPart struct {
	name         string
	isExtra      bool
	requirements []string
}

// optionalParts returns the dependency groups and extras in pyproject.toml, in the order in which
// to suggest them: groups before extras, and dev last, because it often repeats the others.
func (a packageAdvisor) optionalParts() (parts []optionalPart) {
	var file struct {
		Groups  map[string][]any `toml:"dependency-groups"`
		Project struct {
			Extras map[string][]string `toml:"optional-dependencies"`
		}
		Tool struct {
			Poetry struct {
				Extras map[string][]string
				Group  map[string]struct{ Dependencies map[string]any }
			}
		}
	}
	if toml.Unmarshal([]byte(a.text("pyproject.toml")), &file) != nil {
		return nil
	}
	groups := map[string][]string{}
	for name, items := range file.Groups {
		for _, item := range items {
			if requirement, isText := item.(string); isText { // an included group is found by its own name
				groups[name] = append(groups[name], requirement)
			}
		}
	}
	if a.usesPoetry() {
		for name, group := range file.Tool.Poetry.Group {
			groups[name] = slices.AppendSeq(groups[name], maps.Keys(group.Dependencies))
		}
	}
	var dev []optionalPart
	for i, table := range []map[string][]string{groups, file.Project.Extras, file.Tool.Poetry.Extras} {
		for _, name := range slices.Sorted(maps.Keys(table)) {
			part := optionalPart{name: name, isExtra: i > 0, requirements: table[name]}
			if name == "dev" {
				dev = append(dev, part)
			} else if regexp.MustCompile(`^\w[\w.-]*$`).MatchString(name) { // the advice needs no quotes
				parts = append(parts, part)
			}
		}
	}
	return append(parts, dev...)
}

func (a packageAdvisor) usesPoetry() bool { return strings.Contains(a.commands, "poetry install") }

// packageKey reduces a requirement or module to a name that both usually share.
func packageKey(requirement string) string {
	name := regexp.MustCompile(`^[\w.-]*`).FindString(strings.ToLower(strings.TrimSpace(requirement)))
	return variant.ReplaceAllString(regexp.MustCompile(`[-_.]+`).ReplaceAllString(name, "-"), "")
}

// optionalAdvice returns how to install the extra or group that provides a module. It returns "" if
// there is none, or if the setup already selects one.
func (a packageAdvisor) optionalAdvice(module string) string {
	p, _ := a.provider(module)
	key := packageKey(cmp.Or(p.Name, python.DistributionOf(module), module))
	providers := slices.DeleteFunc(a.optionalParts(), func(part optionalPart) bool {
		return !slices.ContainsFunc(part.requirements, func(requirement string) bool { return packageKey(requirement) == key })
	})
	if len(providers) == 0 || slices.ContainsFunc(providers, a.selects) || strings.Contains(a.commands, "pixi ") {
		return ""
	}
	part, kind := providers[0], "dependency group"
	if part.isExtra {
		kind = "extra"
	}
	return fmt.Sprintf("it is in the %s %q, which the setup does not install, so %s", kind, part.name, a.installPart(part))
}

// selects reports whether the setup already installs an extra or a dependency group.
func (a packageAdvisor) selects(part optionalPart) bool {
	commands := a.commands
	if !a.isLocked(part) { // uv silently ignores a part that the lock file does not list
		commands = regexp.MustCompile(pylockName.String()+`[^\n;&]*`).ReplaceAllString(commands, "")
	}
	name := `(?:[\w.-]+,)*` + regexp.QuoteMeta(part.name) + `(?:[^\w.-]|$)`
	pattern := `--all-groups|--(?:group|only-group|with|only)[ =]['"]?` + name
	if part.isExtra {
		pattern = `--all-extras|(?:--extras?[ =]|-E )['"]?` + name + `|\.\[` + name
	}
	return regexp.MustCompile(pattern).MatchString(commands)
}

// isLocked reports whether the setup installs from a pylock.toml that lists the extra or group.
func (a packageAdvisor) isLocked(part optionalPart) bool {
	var lock struct {
		Extras []string
		Groups []string `toml:"dependency-groups"`
	}
	file := pylockName.FindString(a.commands)
	if file == "" || toml.Unmarshal([]byte(a.text(file)), &lock) != nil {
		return false
	}
	if part.isExtra {
		return slices.Contains(lock.Extras, part.name)
	}
	return slices.Contains(lock.Groups, part.name)
}

// installPart returns the step that makes the setup install a part.
func (a packageAdvisor) installPart(part optionalPart) string {
	flag, poetryFlag := "--group "+part.name, "--with "+part.name
	if part.isExtra {
		flag, poetryFlag = "--extra "+part.name, "--extras "+part.name
	}
	usesUV := strings.HasPrefix(a.installer(), "uv ")
	switch {
	case strings.Contains(a.commands, "uv sync") && strings.Contains(a.commands, "--no-dev") && flag == "--group dev":
		return "edit " + a.setupName() + ": remove --no-dev"
	case strings.Contains(a.commands, "uv sync"):
		return fmt.Sprintf("edit %s: add %s to uv sync", a.setupName(), flag)
	case a.usesPoetry():
		return fmt.Sprintf("edit %s: add %s to poetry install", a.setupName(), poetryFlag)
	case usesUV && a.isLocked(part):
		return a.addToSetup("-r " + pylockName.FindString(a.commands) + " " + flag)
	case usesUV && part.isExtra:
		return a.addToSetup("-r pyproject.toml " + flag)
	case usesUV:
		return a.addToSetup(flag)
	case part.isExtra:
		return a.addToSetup("-e '.[" + part.name + "]'")
	}
	return a.addToSetup("'pip>=25.1' && pip install " + flag) // the first release with --group
}

// requirementLine is a line in a file of requirements.
type requirementLine struct {
	file   string // relative to the setup's directory
	number int
	text   string
}

// requirementLines returns the lines of the setup's requirements files, and of those that they include.
func (a packageAdvisor) requirementLines() (lines []requirementLine) {
	var files []string
	addFiles := func(dir, text string) {
		for _, m := range listName.FindAllStringSubmatch(text, -1) {
			const enough = 20 // symlink loops could include files forever
			if file := path.Join(dir, m[1]); !slices.Contains(files, file) && len(files) < enough {
				files = append(files, file)
			}
		}
	}
	addFiles(".", a.commands)
	for i := 0; i < len(files); i++ {
		text := a.text(files[i])
		addFiles(path.Dir(files[i]), text)
		for n, line := range strings.Split(text, "\n") {
			lines = append(lines, requirementLine{files[i], n + 1, strings.TrimSpace(line)})
		}
	}
	return lines
}

// localPathAdvice returns the advice for a requirement whose absolute path the host lacks, if any.
func (a packageAdvisor) localPathAdvice(output string) suggest.Message {
	missing := regexp.MustCompile(`(?im)^.*(?:not found|no such file|does not exist|not a valid editable|permission denied).*$`).FindAllString(output, -1)
	if missing == nil {
		return suggest.Message{}
	}
	isMissing := func(name string) bool {
		return slices.ContainsFunc(missing, regexp.MustCompile(regexp.QuoteMeta(name)+`/?(?:['"\s#:\[]|$)`).MatchString)
	}
	lines := slices.DeleteFunc(a.requirementLines(), func(l requirementLine) bool { return !absolutePath.MatchString(l.text) })
	at := slices.IndexFunc(lines, func(l requirementLine) bool {
		written := strings.TrimSuffix(absolutePath.FindStringSubmatch(l.text)[1], "/")
		decoded, err := url.PathUnescape(written)
		return isMissing(written) || (err == nil && isMissing(strings.ToValidUTF8(decoded, "?")))
	})
	if at < 0 {
		return suggest.Message{}
	}
	l := lines[at]
	advice := fmt.Sprintf("line %d of %s installs from a path that the host lacks: %.120q; replace it with a package name and version, or with a relative path in the project", l.number, l.file, l.text)
	if len(lines) > 1 {
		advice += ". Your requirements have " + textfmt.Count(len(lines)-1, "more line") + " with an absolute path"
	}
	if strings.Contains(l.text, "@") {
		return suggest.Text(advice + ". In a conda environment, pip freeze writes such lines").
			With(suggest.Run("Print the versions instead", "pip", "list", "--format=freeze"))
	}
	return suggest.Text(advice)
}
