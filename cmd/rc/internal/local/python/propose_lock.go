package python

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
)

// This file proposes the setup for standard lock files (PEP 751) and dependency groups (PEP 735).

const pylockFile = "pylock.toml"

// pylock is the part of a standard lock file that determines the installation command.
type pylock struct {
	Creator       string   `toml:"created-by"`
	Python        string   `toml:"requires-python"`
	Extras        []string `toml:"extras"`
	Groups        []string `toml:"dependency-groups"`
	DefaultGroups []string `toml:"default-groups"`
	Packages      []struct {
		Directory *struct {
			Path     string `toml:"path"`
			Editable bool   `toml:"editable"`
		} `toml:"directory"`
	} `toml:"packages"`
}

// localPylock returns dir's main lock file, which is empty if it is missing or invalid.
func localPylock(dir string) (lock pylock) {
	_ = toml.Unmarshal([]byte(localText(dir, pylockFile)), &lock) // installLocks reports the error
	return lock
}

// pylocks returns pylock.toml and its named variants, such as pylock.gpu.toml.
func (f sentFiles) pylocks() (locks []requirementList) {
	pattern := regexp.MustCompile(`^pylock\.(?:([\w-]+)\.)?toml$`)
	for _, name := range f.names {
		if m := pattern.FindStringSubmatch(name); m != nil {
			locks = append(locks, requirementList{name, strings.ToLower(m[1])})
		}
	}
	return locks
}

// installLocks adds the commands that install the lock files and the project itself. declared is
// the text of pyproject.toml. Each lock file needs its own command, because uv accepts no other
// requirements alongside one.
func (py *pythonProject) installLocks(p *proposal, files []string, declared string) error {
	extras, groups := py.chooseExtras(p), py.chooseGroups(p, nil)
	hasProject := false
	for _, file := range files {
		var lock pylock
		text, err := py.read(file)
		if err != nil {
			return err
		}
		if err := toml.Unmarshal([]byte(text), &lock); err != nil {
			return fmt.Errorf("read %s: %w; generate it again, or list it in .rcignore", file, err)
		}
		p.commands = append(p.commands, "uv pip install -r "+file+lock.flags())
		extras = slices.DeleteFunc(extras, func(name string) bool { return slices.Contains(lock.Extras, name) })
		groups = slices.DeleteFunc(groups, func(name string) bool { return slices.Contains(lock.Groups, name) })
		if lock.Creator == "pip" {
			p.notes = append(p.notes, "pip locks for one platform and Python version, so "+file+" must match the hosts.")
		}
		if listed, editable := lock.listsProject(); listed {
			hasProject = true
			py.pretendVersion(p, declared, ".")
			if !editable {
				p.notes = append(p.notes, "Every code edit rebuilds the environment, unless "+file+" lists this project as editable.")
			}
		}
	}
	// uv silently ignores an extra or group that a lock file does not list.
	if len(extras) > 0 && py.Project != nil {
		p.commands = append(p.commands, "uv pip install -r "+pyprojectFile+eachAfter(" --extra ", extras))
	}
	p.installGroups(groups)
	if !hasProject && py.isInstallable() {
		py.installEditable(p, ". --no-deps")
		py.pretendVersion(p, declared, ".")
	}
	return nil
}

// flags selects the lock file's wanted extras and groups.
func (lock pylock) flags() string {
	groups := wanted(lock.Groups)
	if len(groups) > 0 { // --group replaces the default groups, in which PDM puts the main dependencies
		defaults := slices.DeleteFunc(slices.Clone(lock.DefaultGroups), func(name string) bool {
			return !plainName().MatchString(name) || slices.Contains(groups, name)
		})
		groups = append(defaults, groups...)
	}
	return eachAfter(" --extra ", wanted(lock.Extras)) + eachAfter(" --group ", groups)
}

// listsProject reports whether the lock file installs the project in its own directory.
func (lock pylock) listsProject() (listed, editable bool) {
	for _, p := range lock.Packages {
		if p.Directory != nil && path.Clean(p.Directory.Path) == "." {
			return true, p.Directory.Editable
		}
	}
	return false, false
}

// wanted returns the wantedParts among the names of extras or groups.
func wanted(names []string) (chosen []string) {
	for _, synonyms := range wantedParts {
		if i := slices.IndexFunc(synonyms, func(name string) bool { return slices.Contains(names, name) }); i >= 0 {
			chosen = append(chosen, synonyms[i])
		}
	}
	return chosen
}

// chooseGroups returns the project's wanted dependency groups, and names the others in a note. It
// disregards the groups that are installed anyway.
func (py *pythonProject) chooseGroups(p *proposal, installed []string) []string {
	return p.chooseGroups(slices.DeleteFunc(slices.Sorted(maps.Keys(py.Groups)), func(name string) bool { return slices.Contains(installed, name) }))
}

func (p *proposal) chooseGroups(all []string) []string {
	all = slices.DeleteFunc(all, func(name string) bool { return !plainName().MatchString(name) || slices.Contains(developerParts, name) })
	chosen := wanted(all)
	p.noteOthers("Dependency groups", all, chosen)
	return chosen
}

// installGroups adds the command for dependency groups. It uses uv, because pip before 25.1 cannot.
func (p *proposal) installGroups(groups []string) {
	if len(groups) > 0 {
		p.commands = append(p.commands, "uv pip install"+eachAfter(" --group ", groups))
	}
}

// uvDefaultGroups returns the groups that tool.uv.default-groups makes uv sync install.
func (py *pythonProject) uvDefaultGroups() (names []string) {
	if py.Tool.UV.DefaultGroups == "all" {
		return slices.Collect(maps.Keys(py.Groups))
	}
	listed, _ := py.Tool.UV.DefaultGroups.([]any) // uv itself rejects a value of another type
	for _, name := range listed {
		names = append(names, fmt.Sprint(name))
	}
	return names
}

// poetryGroups returns the wanted groups among those that Poetry installs only on request.
func (py *pythonProject) poetryGroups(p *proposal) []string {
	var optional []string
	if py.Tool.Poetry != nil {
		for name, group := range py.Tool.Poetry.Groups {
			if group.Optional {
				optional = append(optional, name)
			}
		}
	}
	slices.Sort(optional)
	return p.chooseGroups(optional)
}
