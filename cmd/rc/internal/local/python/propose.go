package python

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/pelletier/go-toml/v2"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/text/textfile"
	"rcd/internal/text/textfmt"
)

// This file guesses the set-up of a project for rc init.

const (
	pyprojectFile    = "pyproject.toml"
	setupFile        = "setup.py"
	requirementsFile = "requirements.txt"
	uvLock           = "uv.lock"
	pixiFile         = "pixi.toml"
)

// wantedParts are the extras and lists of requirements that a job on a GPU probably needs. Of each
// group, the first one is used.
var wantedParts = [][]string{{"train", "training"}, {"gpu", "cuda"}}

// mainParts are the names of the list with the basic requirements; "" is requirements.txt.
var mainParts = []string{"", "base", "main", "core", "common", "default", "runtime", "prod"}

// developerParts are the names of lists that a job does not need.
var developerParts = []string{"dev", "develop", "test", "tests", "doc", "docs", "lint", "ci"}

var (
	// plainName matches the names that need no quotes in a shell, and cannot end a comment.
	plainName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\w[\w./-]*$`) })
	// requirementsName matches a list of requirements. One of its groups is the name of the part.
	requirementsName = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(?:requirements/)?(?:requirements[-_.]?([\w.-]*)|(\w[\w.-]*)[-_]requirements)\.txt$|^requirements/([\w.-]+)\.txt$`)
	})
	importsTorch = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?m)^(import|from) torch\b`) })
	// versionFromGit matches setuptools-scm, and the plug-ins of other back ends that use it.
	versionFromGit = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(setuptools|flit)[-_]scm|hatch[-_]vcs|use_scm_version`)
	})
)

// ProjectFiles returns the names of the files that mark the top of a Python project.
func ProjectFiles() []string {
	return append([]string{pyprojectFile, setupFile, requirementsFile, pylockFile, pixiFile}, condaFiles...)
}

// Proposal contains the settings that rc init suggests for a project.
type Proposal struct {
	Sync     string   // the directory to upload, relative to the project: ".", ".." or higher
	Commands []string // the lines of the setup
	Notes    []string // sentences for the reader of the file
	// LocalPackages is set if the project has a local environment.
	LocalPackages bool
}

// Propose returns the settings for the project in dir. names are the files that a job would get,
// relative to dir and with slashes.
func Propose(dir string, names []string) (*Proposal, error) {
	p, err := sentFiles{dir: dir, names: names}.proposeSetup()
	if err != nil {
		return nil, err
	}
	up := p.wayUp(dir)
	if up != "." {
		here, _ := localpath.Below(filepath.Join(dir, up), dir)
		p.commands = append([]string{"cd " + textfmt.ShellWord(here)}, p.commands...)
	}
	p.recordPython(dir)
	return &Proposal{Sync: up, Commands: p.commands, Notes: p.notes, LocalPackages: p.localPackages}, nil
}

// proposal is a set-up with the remarks for its reader.
type proposal struct {
	commands, notes []string
	install         string   // the command that installs packages
	needs           []string // the absolute paths that the commands use
	localPackages   bool     // see Proposal
}

// maxNamed limits the names in a note, to keep the file short.
const maxNamed = 6

// noteOthers adds a note with the names that are not chosen.
func (p *proposal) noteOthers(what string, all, chosen []string) {
	others := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(chosen, name) })
	if len(others) > maxNamed {
		others = append(others[:maxNamed], "and more")
	}
	if len(others) > 0 {
		p.notes = append(p.notes, what+" that setup does not install: "+strings.Join(others, ", "))
	}
}

// sentFiles are the files of a project that a job gets.
type sentFiles struct {
	dir   string
	names []string // below dir, with slashes
}

func (f sentFiles) has(name string) bool { return slices.Contains(f.names, name) }

// read returns the text of a file, or "" if the job does not get it.
func (f sentFiles) read(name string) (string, error) {
	if !f.has(name) {
		return "", nil
	}
	path := filepath.Join(f.dir, name)
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // reading a pipe would block
		return "", fmt.Errorf("%s is not a regular file", name)
	}
	data, err := textfile.ReadFile(path, textfile.MaxSize)
	return textfile.Decode(data), err
}

// pyproject is what matters of pyproject.toml. A nil pointer is a table that the file does not have.
type pyproject struct {
	Build *struct {
		Backend  string   `toml:"build-backend"`
		Requires []string `toml:"requires"`
	} `toml:"build-system"`
	Project *struct {
		Name         string              `toml:"name"`
		Python       string              `toml:"requires-python"`
		Dependencies []string            `toml:"dependencies"`
		Extras       map[string][]string `toml:"optional-dependencies"`
	} `toml:"project"`
	Groups map[string]any `toml:"dependency-groups"`
	Tool   struct {
		Setuptools *struct{} `toml:"setuptools"`
		Flit       *struct{} `toml:"flit"`
		Pixi       *struct{} `toml:"pixi"`
		UV         struct {
			Package       *bool      `toml:"package"`
			Workspace     *workspace `toml:"workspace"`
			DefaultGroups any        `toml:"default-groups"` // a list, or "all"
		} `toml:"uv"`
		Poetry *struct {
			Package *bool               `toml:"package-mode"`
			Extras  map[string][]string `toml:"extras"`
			Groups  map[string]struct {
				Optional bool `toml:"optional"`
			} `toml:"group"`
		} `toml:"poetry"`
	} `toml:"tool"`
}

// pythonProject is what the files at the top of a project declare.
type pythonProject struct {
	sentFiles
	pyproject
	script string // the text of setup.py
	// local describes the project's local environment. If there is one, the proposal uses its
	// packages instead of guessing which ones the project needs.
	local PackagePlan
}

// proposeSetup returns the set-up for the files. A lock file comes first, because it has the exact versions.
func (f sentFiles) proposeSetup() (*proposal, error) {
	py, p := &pythonProject{sentFiles: f}, &proposal{install: "uv pip install", needs: f.declaredPaths()}
	text, err := f.read(pyprojectFile)
	if err != nil {
		return nil, err
	}
	if err := toml.Unmarshal([]byte(text), &py.pyproject); err != nil {
		return nil, fmt.Errorf("read %s: %w; correct it, because pip cannot read it either", pyprojectFile, err)
	}
	if py.script, err = f.read(setupFile); err != nil {
		return nil, err
	}
	py.local = PlanPackages(Submission{Dir: f.dir})
	p.localPackages = py.hasEnvironment()
	lists := f.requirementLists()
	locks := chooseLists(f.pylocks())
	declares := py.Project != nil && len(py.Project.Dependencies) > 0
	conda := f.condaFile()
	notConda := py.checkCondaFile(conda, len(lists) > 0 || declares)
	switch {
	case f.has(pixiFile) || py.Tool.Pixi != nil:
		p.notes = append(p.notes, "Requires pixi in PATH on the host or in the image. You can omit pixi run.")
		p.commands = pixiCommands
	case py.Tool.UV.Workspace != nil, workspaceOf(f.dir) != "", py.Project != nil && localpath.Exists(filepath.Join(f.dir, uvLock)):
		py.sync(p)
		py.pretendVersion(p, text, ".")
	case py.needsPoetry():
		p.commands = []string{"uvx poetry install" + eachAfter(" --extras ", py.chooseExtras(p)) + eachAfter(" --with ", py.poetryGroups(p))}
	case locks != nil:
		p.noteOthers("Lists", filesOf(slices.Concat(f.pylocks(), lists)), locks)
		if err := py.installLocks(p, locks, text); err != nil {
			return nil, err
		}
	case conda != "" && notConda == nil:
		py.useCondaFile(p, conda)
	default:
		py.installWithoutLock(p, lists, text)
		p.needs = append(p.needs, py.editablesInRepository()...)
	}
	if conda != "" && !strings.Contains(strings.Join(p.commands, "\n"), " -f "+conda) {
		p.noteUnusedCondaFile(conda, notConda)
	}
	py.installLibrary(p)
	p.noteInvalidParents(f.dir)
	py.addAdvice(p, text)
	return p, nil
}

func (py *pythonProject) hasEnvironment() bool { return py.local.Environment != "" }

// editablesInRepository returns the directories of the editable packages inside the repository, which
// the upload must include. Those outside it cause a warning at each submission instead.
func (py *pythonProject) editablesInRepository() (dirs []string) {
	for _, installed := range py.local.Installed {
		if _, inRepository := localpath.Below(localpath.Repository(py.dir), installed.Dir); installed.Editable && inRepository {
			dirs = append(dirs, installed.Dir)
		}
	}
	return dirs
}

// hasRelease reports whether the local environment has a package from an index.
func (py *pythonProject) hasRelease(name string) bool {
	return slices.ContainsFunc(py.local.Installed, func(installed LocalPackage) bool {
		return installed.Name == packagelist.Normalize(name) && !installed.Direct
	})
}

// pixiCommands put the environment of pixi below $RC_ENV, with a script that activates it.
var pixiCommands = []string{
	`rm -r "$RC_ENV"; mkdir -p "$RC_ENV/etc/conda/activate.d"`,
	`pixi config set --local detached-environments "$RC_ENV"`,
	`pixi shell-hook > "$RC_ENV/etc/conda/activate.d/pixi.sh"; rm -r .pixi`,
}

// sync adds the command of a project of uv.
func (py *pythonProject) sync(p *proposal) {
	if !py.has(uvLock) && localpath.Exists(filepath.Join(py.dir, uvLock)) {
		p.notes = append(p.notes, "uv.lock is ignored. To use it, add the line !/uv.lock to .rcignore.")
	}
	p.commands = []string{"uv sync" + valueIf(py.Project == nil, " --all-packages") +
		eachAfter(" --extra ", py.chooseExtras(p)) + eachAfter(" --group ", py.chooseGroups(p, py.uvDefaultGroups()))}
}

// installWithoutLock adds the commands for lists and for the project itself. declared is the text of pyproject.toml.
func (py *pythonProject) installWithoutLock(p *proposal, lists []requirementList, declared string) {
	if namesIndex().MatchString(py.textOf(lists)) {
		p.notes = append(p.notes, "Uses pip, because uv resolves packages from a custom index differently.")
		p.install = "pip install"
	}
	p.installLists(lists)
	switch {
	case py.isInstallable():
		py.install(p)
		py.pretendVersion(p, declared, ".")
	case py.Project != nil && len(py.Project.Dependencies) > 0 && len(p.commands) == 0:
		p.notes = append(p.notes, "This project is not a package, so uv installs only its dependencies.")
		p.commands = []string{"uv pip install -r " + pyprojectFile + eachAfter(" --extra ", py.chooseExtras(p))}
	}
	p.installGroups(py.chooseGroups(p, nil))
}

func valueIf(on bool, value string) string {
	if !on {
		return ""
	}
	return value
}

func eachAfter(flag string, values []string) string {
	return strings.Join(slices.Concat([]string{""}, values), flag)
}

// requirementList is a file for pip install -r.
type requirementList struct {
	file string
	part string // such as dev for requirements-dev.txt
}

// requirementLists returns the lists at the top, and then those in requirements/.
func (f sentFiles) requirementLists() (lists []requirementList) {
	for _, name := range f.names {
		if m := requirementsName().FindStringSubmatch(name); m != nil {
			lists = append(lists, requirementList{name, strings.ToLower(m[1] + m[2] + m[3])})
		}
	}
	slices.SortStableFunc(lists, func(a, b requirementList) int { return strings.Count(a.file, "/") - strings.Count(b.file, "/") })
	return lists
}

func filesOf(lists []requirementList) (files []string) {
	for _, l := range lists {
		files = append(files, l.file)
	}
	return files
}

// chooseLists returns the requirements files to install: the main one (see mainParts) and those
// that a GPU job probably needs (see wantedParts). If there are none, and exactly one file is not
// meant for development, it returns that file.
func chooseLists(lists []requirementList) []string {
	var chosen, forJobs []string
	for _, group := range slices.Concat([][]string{mainParts}, wantedParts) {
		for _, part := range group {
			if i := slices.IndexFunc(lists, func(l requirementList) bool { return l.part == part }); i >= 0 {
				chosen = append(chosen, lists[i].file)
				break
			}
		}
	}
	for _, l := range lists {
		if !slices.Contains(developerParts, l.part) {
			forJobs = append(forJobs, l.file)
		}
	}
	if chosen == nil && len(forJobs) == 1 {
		return forJobs
	}
	return chosen
}

// installLists adds the command for the lists that a job needs.
func (p *proposal) installLists(lists []requirementList) {
	chosen := chooseLists(lists)
	if chosen != nil {
		p.commands = append(p.commands, p.install+eachAfter(" -r ", chosen))
	}
	p.noteOthers("Lists", filesOf(lists), chosen)
}

// needsPoetry reports whether pip would ignore the lock file of Poetry, or could not install the project.
func (py *pythonProject) needsPoetry() bool {
	poetry := py.Tool.Poetry
	if py.has("poetry.lock") {
		return poetry != nil || py.Project != nil
	}
	lacksStandardTables := py.Build == nil && py.Project == nil
	return poetry != nil && (isFalse(poetry.Package) || lacksStandardTables)
}

func isFalse(value *bool) bool { return value != nil && !*value }

// isInstallable reports whether pip install -e . can work. Many a pyproject.toml only configures tools.
func (py *pythonProject) isInstallable() bool {
	setuptools := py.Build == nil || py.Build.Backend == "" || strings.HasPrefix(py.Build.Backend, "setuptools")
	switch {
	case isFalse(py.Tool.UV.Package):
		return false
	case strings.Contains(py.script, "setuptools") || strings.Contains(py.script, "distutils") || strings.Contains(py.script, "skbuild"):
		return true
	case !setuptools:
		return py.Project != nil || py.Tool.Poetry != nil || py.Tool.Flit != nil
	case py.has("setup.cfg") && py.Build != nil:
		return true
	}
	return py.Project != nil && (py.Tool.Setuptools != nil || py.hasOnePackage())
}

// Names that setuptools skips when it searches the top of a project for its code.
var (
	skippedDirectories = strings.Fields(`ci bin debian doc docs documentation manpages news newsfragments changelog test tests unit_test unit_tests
		example examples scripts tools util utils python build dist venv env requirements tasks fabfile site_scons benchmark benchmarks exercise exercises htmlcov`)
	skippedModules = strings.Fields(`setup conftest test tests example examples build toxfile noxfile pavement dodo tasks fabfile conanfile manage
		benchmark benchmarks exercise exercises`)
	identifier = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[A-Za-z]\w*$`) })
)

// hasOnePackage reports whether setuptools finds the code without a configuration. It refuses a project
// with several directories at its top, or with none and several modules.
func (py *pythonProject) hasOnePackage() bool {
	packages, modules := map[string]bool{}, 0
	for _, name := range py.names {
		top, _, inDirectory := strings.Cut(name, "/")
		module := strings.TrimSuffix(top, ".py")
		switch {
		case inDirectory && top == "src":
			return true
		case inDirectory && identifier().MatchString(top) && !slices.Contains(skippedDirectories, top):
			packages[top] = true
		case !inDirectory && path.Ext(top) == ".py" && identifier().MatchString(module) && !slices.Contains(skippedModules, module):
			modules++
		}
	}
	return len(packages) == 1 || (len(packages) == 0 && modules <= 1)
}

// install adds the commands that install the project itself. With -e, an edit of its code needs no build.
func (py *pythonProject) install(p *proposal) {
	target := "."
	if extras := py.chooseExtras(p); extras != nil {
		target = "'.[" + strings.Join(extras, ",") + "]'"
	}
	py.installEditable(p, target)
}

// installEditable adds the commands that install the project. target is its path and extras as a shell word.
func (py *pythonProject) installEditable(p *proposal, target string) {
	buildsWithTorch := py.Build != nil && slices.ContainsFunc(py.Build.Requires, func(name string) bool { return strings.HasPrefix(name, "torch") })
	if importsTorch().MatchString(py.script) && !buildsWithTorch {
		p.notes = append(p.notes, "setup.py imports torch, so build isolation is disabled.")
		p.commands = append(p.commands, p.install+" torch setuptools wheel", p.install+" --no-build-isolation -e "+target)
		return
	}
	p.commands = append(p.commands, p.install+" -e "+target)
}

// pretendVersion gives a version to the last command, which installs the project, if that would fail
// without .git. declared is the text of pyproject.toml, and dir the path from the command to the project.
func (py *pythonProject) pretendVersion(p *proposal, declared, dir string) {
	if strings.Contains(declared, "uv-dynamic-versioning") {
		p.notes = append(p.notes, "The project reads its version from .git, which is unavailable during setup.")
		p.commands = slices.Insert(p.commands, len(p.commands)-1, "export UV_DYNAMIC_VERSIONING_BYPASS=0.0.0")
	}
	if versionFromGit().MatchString(declared+py.script) && !py.has(".git/HEAD") && !py.has("PKG-INFO") {
		p.notes = append(p.notes, "The project reads its version from .git, which is unavailable during setup.")
		last := len(p.commands) - 1
		archival := path.Join(dir, ".git_archival.txt")
		// A variable would also apply to dependencies from git.
		p.commands = append(p.commands[:last:last], "echo 'ref-names: tag: v0' > "+archival, p.commands[last], "rm "+archival)
	}
}

// chooseExtras returns the wanted extras that the project has, and names the others in a note.
func (py *pythonProject) chooseExtras(p *proposal) (chosen []string) {
	var all []string
	add := func(extras map[string][]string) {
		for name := range extras {
			if plainName().MatchString(name) {
				all = append(all, name)
			}
		}
	}
	if py.Project != nil {
		add(py.Project.Extras)
	}
	if py.Tool.Poetry != nil {
		add(py.Tool.Poetry.Extras)
	}
	for _, group := range wantedParts {
		if i := slices.IndexFunc(group, func(name string) bool { return slices.Contains(all, name) || py.scriptHasExtra(name) }); i >= 0 {
			chosen = append(chosen, group[i])
		}
	}
	slices.Sort(all)
	p.noteOthers("Extras", slices.Compact(all), chosen)
	return chosen
}

// scriptHasExtra reports whether setup.py seems to have an extra. pip only warns of one that does not exist.
func (py *pythonProject) scriptHasExtra(name string) bool {
	return strings.Contains(py.script, "extras_require") && regexp.MustCompile(`["']`+name+`["'](\s*:|\]\s*=)`).MatchString(py.script)
}
