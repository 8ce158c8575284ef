package python

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/pelletier/go-toml/v2"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/venv"
	"rcd/internal/jobenv/pipformat"
)

// This file decides when rc must not install the local packages. A reason names a setting, but never
// its value, which may contain credentials.

var (
	lockFiles = []string{uvLock, pylockFile, "poetry.lock", "pdm.lock", "Pipfile.lock", "pixi.lock", pixiFile, "conda-lock.yml"}
	// sourceSettings choose where packages come from, as options, variables or keys of pip and uv.
	sourceSettings = []string{"i", "index-url", "pypi-url", "extra-index-url", "index", "default-index", "no-index", "f", "find-links", "torch-backend"}
	// publicIndexes are the spellings of the default index.
	publicIndexes = []string{"https://pypi.org/simple", "https://pypi.python.org/simple"}
	// systemConfigDirs contain the settings for all users of Linux and macOS.
	systemConfigDirs = []string{"/etc", "/etc/xdg", "/Library/Application Support"}

	variableAssignment = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`\b((?:PIP|UV)_\w+)=("[^"]*"|'[^']*'|[^\s;]*)`)
	})
)

// otherManager returns what controls the job's packages instead of rc, as a reason for
// PackagePlan.CompareOnly, or "".
func (g *packageGraph) otherManager(env venv.Environment) string {
	switch {
	case g.Image != "":
		return "the job uses an image"
	case g.setup.manager != "":
		return "setup uses " + g.setup.manager
	case bringsPython(g.Setup):
		return "setup replaces the virtual environment"
	}
	for _, dir := range []string{g.Dir, cmp.Or(workspaceOf(g.Dir), g.Dir)} {
		for _, name := range lockFiles {
			if localpath.Exists(filepath.Join(dir, name)) {
				return "the project uses " + name
			}
		}
	}
	if env.SystemPackages {
		return "the local environment includes the system's packages"
	}
	return ""
}

// otherSource returns the first setting that chooses where packages come from, as a reason for
// PackagePlan.CompareOnly, or "".
func (g *packageGraph) otherSource() string {
	return cmp.Or(g.setup.source, g.jobSource(), g.projectSource(), g.otherListSource(), userSource(g.environment))
}

// choosesSource reports whether an option, variable or key makes packages come from anywhere but the
// default index.
func choosesSource(name, value string) bool {
	key := strings.ToLower(strings.ReplaceAll(strings.TrimLeft(name, "-"), "_", "-"))
	key = strings.TrimPrefix(strings.TrimPrefix(key, "pip-"), "uv-")
	if !slices.Contains(sourceSettings, key) {
		return false
	}
	return slices.ContainsFunc(strings.Fields(strings.ToLower(value)), func(word string) bool {
		word = strings.Trim(word, `"'/`)
		isOff := slices.Contains([]string{"", "0", "false", "no", "off"}, word)
		return !isOff && !slices.Contains(publicIndexes, word)
	})
}

func (c *setupContents) noteSetting(where, name, value string) {
	if c.source == "" && choosesSource(name, value) {
		c.source = where + " sets " + name
	}
}

func (g *packageGraph) jobSource() string {
	for _, name := range slices.Sorted(maps.Keys(g.Env)) {
		namesFile := (name == "PIP_CONFIG_FILE" || name == "UV_CONFIG_FILE") && g.Env[name] != "/dev/null"
		if namesFile || (isInstallerVariable(name) && choosesSource(name, g.Env[name])) {
			return "the job sets " + name
		}
	}
	return ""
}

func isInstallerVariable(name string) bool {
	return strings.HasPrefix(name, "PIP_") || strings.HasPrefix(name, "UV_")
}

// projectSource checks the project's own settings. uv also finds them in any parent directory.
func (g *packageGraph) projectSource() string {
	for _, dir := range localpath.UpTo(g.Dir, "") {
		for _, name := range []string{"uv.toml", pyprojectFile} {
			if key := tomlSource(filepath.Join(dir, name)); key != "" {
				shown, _ := localpath.Below(g.Dir, filepath.Join(dir, name))
				return shown + " sets " + key
			}
		}
	}
	return ""
}

// otherListSource returns an index setting from the requirements files that the setup does not
// read, or "". Such a file matters only if it lists a local package that the setup does not
// provide, because rc would request that package from the wrong index.
func (g *packageGraph) otherListSource() string {
	isExtra := func(r venv.Requirement) bool { return g.byName[r.Name] != nil && !g.provided[r.Name] }
	for _, dir := range []string{"", "requirements/"} {
		entries, _ := os.ReadDir(filepath.Join(g.Dir, dir)) // most projects lack the second
		for _, entry := range entries {
			if !requirementsName().MatchString(dir + entry.Name()) {
				continue
			}
			list := newSetupContents(g.Dir)
			list.readRequirements(filepath.Join(g.Dir, dir, entry.Name()), g.Dir, true)
			if list.source != "" && slices.ContainsFunc(list.named, isExtra) {
				return list.source
			}
		}
	}
	return ""
}

// tomlSource returns the key that chooses a source in a uv.toml or pyproject.toml, or "".
func tomlSource(file string) string {
	var settings map[string]any
	_ = toml.Unmarshal([]byte(localText(filepath.Split(file))), &settings) // uv cannot use an invalid file either
	table := func(parent map[string]any, key string) map[string]any {
		child, _ := parent[key].(map[string]any)
		return child
	}
	if filepath.Base(file) == pyprojectFile {
		tools := table(settings, "tool")
		for _, tool := range []string{"poetry", "pdm"} {
			if choosesSource("index", tomlWords(table(tools, tool)["source"])) {
				return "tool." + tool + ".source"
			}
		}
		settings = table(tools, "uv")
	}
	for _, key := range sourceSettings {
		if choosesSource(key, tomlWords(settings[key])+" "+tomlWords(table(settings, "pip")[key])) {
			return key
		}
	}
	return ""
}

// tomlWords formats a TOML value as the equivalent environment variable would contain it. It
// reduces a table to its url, and separates list items with spaces.
func tomlWords(value any) string {
	words := ""
	switch v := value.(type) {
	case string:
		words = v
	case bool:
		if v {
			words = "true"
		}
	case map[string]any:
		words = tomlWords(v["url"])
	case []any:
		for _, item := range v {
			words += " " + tomlWords(item)
		}
	}
	return words
}

// userSource checks the variables and files that configure pip and uv on this machine. It ignores
// their precedence, because any of them may have applied when a package was installed.
func userSource(environment string) string {
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		if isInstallerVariable(strings.ToUpper(name)) && choosesLocally(name, value) {
			return name + " is set on this machine"
		}
	}
	home, _ := os.UserHomeDir() // without one, its paths are relative and skipped
	dirs := slices.Concat(systemConfigDirs, filepath.SplitList(os.Getenv("XDG_CONFIG_DIRS")), []string{
		os.Getenv("XDG_CONFIG_HOME"), os.Getenv("APPDATA"), os.Getenv("PROGRAMDATA"),
		home, filepath.Join(home, ".config"), filepath.Join(home, "Library", "Application Support"),
	})
	pipFiles := []string{os.Getenv("PIP_CONFIG_FILE"), filepath.Join(environment, "pip.conf"), filepath.Join(environment, "pip.ini")}
	uvFiles := []string{os.Getenv("UV_CONFIG_FILE")}
	for _, dir := range slices.DeleteFunc(dirs, func(dir string) bool { return !filepath.IsAbs(dir) }) {
		for _, name := range []string{"pip.conf", "pip/pip.conf", ".pip/pip.conf", "pip/pip.ini"} {
			pipFiles = append(pipFiles, filepath.Join(dir, name))
		}
		uvFiles = append(uvFiles, filepath.Join(dir, "uv", "uv.toml"))
	}
	if pipFiles[0] == os.DevNull { // pip's way to disable all files
		pipFiles = nil
	}
	for _, file := range pipFiles {
		for _, s := range pipformat.ParseConfig(localText(filepath.Split(file))) {
			if choosesLocally(s.Key, withoutComments(s.Value)) {
				return file + " sets " + s.Key
			}
		}
	}
	for _, file := range uvFiles {
		if key := tomlSource(file); key != "" {
			return file + " sets " + key
		}
	}
	return ""
}

// choosesLocally is like choosesSource, but for a setting on this machine. It returns false if the
// value is an empty local directory, because no package can come from there.
func choosesLocally(name, value string) bool {
	if !choosesSource(name, value) {
		return false
	}
	entries, err := os.ReadDir(strings.TrimSpace(value))
	return err != nil || len(entries) > 0
}
