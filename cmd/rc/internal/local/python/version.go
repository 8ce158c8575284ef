package python

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/venv"
	"rcd/internal/text/textfile"
)

// This file finds the Python version that a project uses on this machine. It never runs an
// interpreter, because a cloned repository could supply its own.

const (
	versionFile = ".python-version"
	// pythonDirective starts the setup line that requests a version. Package setupenv reads it. It is
	// a shell comment, so hosts that do not support it run the same commands with their own Python.
	pythonDirective = "# python: "
)

// localText returns the text of a file, even if git ignores it, or "" if it cannot be read.
func localText(dir, name string) string {
	text, _ := sentFiles{dir: dir, names: []string{name}}.read(name) // callers only look for hints
	return text
}

// firstGroup returns the first group of the first match of a pattern, or "".
func firstGroup(pattern, text string) string {
	if m := regexp.MustCompile(pattern).FindStringSubmatch(text); m != nil {
		return m[1]
	}
	return ""
}

// pinnedVersion returns the minor version, such as 3.12, in the first versionFile in dirs, or "".
func pinnedVersion(dirs []string) (string, error) {
	at := slices.IndexFunc(dirs, func(dir string) bool { return localpath.Exists(filepath.Join(dir, versionFile)) })
	if at < 0 {
		return "", nil
	}
	number := regexp.MustCompile(`^(?i:c?python[-@ ]?|==)?(3\.\d+)(?:\.\d+)?(t\b)?`)
	home, _ := os.UserHomeDir() // without one, pyenv has no versions
	pyenv := cmp.Or(os.Getenv("PYENV_ROOT"), filepath.Join(home, ".pyenv"))
	for i, line := range strings.Split(localText(dirs[at], versionFile), "\n") {
		line = strings.Trim(strings.TrimFunc(line, textfile.Blank), `"'`)
		if line == "" || line[0] == '#' {
			continue
		}
		if m := number.FindStringSubmatch(line); m != nil {
			return m[1] + m[2], nil
		}
		if err := textfile.Check(line, i+1); err != nil {
			return "", fmt.Errorf("%s: %w", filepath.Join(dirs[at], versionFile), err)
		}
		return venv.PythonVersion(filepath.Join(pyenv, "versions", line)), nil // pyenv also accepts such a name
	}
	return "", nil
}

// localVersion is a Python version, which may be empty, and where it was found.
type localVersion struct{ version, source string }

// localVersions returns the candidates for the project in dir, best first. uv run ignores the
// active environment.
func localVersions(dir string, usesUVRun bool) []localVersion {
	dirs := localpath.UpToRepository(dir)
	pinned, _ := pinnedVersion(dirs) // WithPinnedVersion reports the error
	found := []localVersion{{pinned, versionFile}}
	own := venv.OfProject(dirs)
	shown, _ := localpath.Below(dir, own)
	environments := []localVersion{{venv.PythonVersion(venv.Active(dirs)), "the active environment"}, {venv.PythonVersion(own), shown}}
	if usesUVRun || venv.Same(own, venv.Active(dirs)) {
		slices.Reverse(environments)
	}
	found = append(found, environments...)
	for _, name := range condaFiles {
		found = append(found, localVersion{condaFileVersion(dir, name), name})
	}
	pinned, _ = pinnedVersion(localpath.UpTo(dir, "")) // this file is not part of the project
	return append(found, localVersion{pinned, versionFile})
}

// supportsVersion reports whether the nearest requires-python allows some release of a minor version.
func supportsVersion(dir, version string) bool {
	if !allowsMinor(localPylock(dir).Python, version) {
		return false
	}
	for _, parent := range localpath.UpToRepository(dir) {
		if declared := localPyproject(parent).Project; declared != nil && declared.Python != "" {
			return allowsMinor(declared.Python, version)
		}
	}
	return true
}

// allowsMinor reports whether specifiers such as ">=3.10,<3.13" allow some release of a minor version.
func allowsMinor(specifiers, version string) bool {
	have, _ := strconv.Atoi(firstGroup(`^3\.(\d+)`, version))
	for _, m := range regexp.MustCompile(`([<>=!~]+)\s*3\.(\d+)(?:\.(\d+|\*))?`).FindAllStringSubmatch(specifiers, -1) {
		minor, _ := strconv.Atoi(m[2])
		patch, allowed := m[3], true
		switch m[1] {
		case ">=", ">":
			allowed = have >= minor
		case "<=":
			allowed = have <= minor
		case "<":
			allowsEarlierPatch := patch != "" && patch != "0" // <3.12.4 allows 3.12.3
			allowed = have < minor || (have == minor && allowsEarlierPatch)
		case "==", "===":
			allowed = have == minor
		case "~=":
			allowed = have == minor || (have > minor && patch == "")
		case "!=":
			allowed = have != minor || patch != "*"
		}
		if !allowed {
			return false
		}
	}
	return true
}

// bringsPython reports whether a setup replaces the virtual environment, as for conda and pixi.
func bringsPython(setup string) bool { return strings.Contains(setup, `rm -r "$RC_ENV"`) }

// recordPython adds the Python version of the project in dir. The directive comes last, because
// hosts look for cd and uv at the start of a setup.
func (p *proposal) recordPython(dir string) {
	if len(p.commands) == 0 || bringsPython(strings.Join(p.commands, "\n")) {
		return
	}
	for _, found := range localVersions(dir, strings.Contains(strings.Join(p.commands, "\n"), "uv sync")) {
		if found.version == "" {
			continue
		}
		if supportsVersion(dir, found.version) {
			p.notes = append(p.notes, `The "# python" line selects the Python version. It comes from `+found.source+".")
			p.commands = append(p.commands, pythonDirective+found.version)
			return
		}
		if note := "requires-python excludes Python " + found.version + ", which " + found.source + " uses."; !slices.Contains(p.notes, note) {
			p.notes = append(p.notes, note)
		}
	}
}

// WithPinnedVersion returns setup with a directive that requests the Python version in the
// project's versionFile. The directive is needed because the host cannot read that file if git
// ignores it, or if it is above the synced directory. dir is the project's directory.
func WithPinnedVersion(setup, dir string) (string, error) {
	if bringsPython(setup) {
		return setup, nil
	}
	version, err := pinnedVersion(localpath.UpToRepository(dir))
	if version == "" || !supportsVersion(dir, version) {
		return setup, err
	}
	commands := regexp.MustCompile(`(?m)^#\s*python:.*\n?`).ReplaceAllString(setup, "")
	return strings.TrimRight(commands, "\n") + "\n" + pythonDirective + version, nil
}
