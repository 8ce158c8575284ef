package python

import (
	"cmp"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/pelletier/go-toml/v2"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/venv"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/jobenv/script"
)

// This file finds what a setup installs. It understands common commands, and the files they name.

var (
	commentPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?m)(^|[ \t])#.*`) })
	// relativePath matches a directory in a lock file or a conda file.
	relativePath = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?:\b(?:editable|directory|path|url) = "|- +(?:-e|--editable) +)([^":\n]+)`)
	})
	// versionedRequirement matches a name with a version specifier, anywhere in a text.
	versionedRequirement = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`\w[\w.-]*(?:\[[\w, -]*\])?(?:[ ,]*(?:[=!~<>]=|[<>]) *\d[\w.*+!]*)+`)
	})
	// buildRequirements matches the list of an isolated build in pyproject.toml, setup.py or setup.cfg.
	buildRequirements = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`\b(?:setup_)?requires *= *(?:\[(?:"[^"]*"|'[^']*'|[^\]"'])*\]|.*(?:\n[ \t]+\w[\w.-]* *[=!~<>][=\d].*)*)`)
	})
	// valueOptions are the options of pip and uv whose value could be mistaken for a package.
	valueOptions = []string{"-r", "--requirement", "--requirements", "-c", "--constraint", "--constraints", "-e", "--editable",
		"-i", "--index-url", "--extra-index-url", "--index", "--default-index", "-f", "--find-links", "--torch-backend",
		"--extra", "--group", "--override", "-p", "--python", "-t", "--target", "--no-binary", "--only-binary", "-C", "--config-file"}
	// currentDirectory replaces the shell, PDM and Hatch placeholders for the current directory
	// with ".".
	currentDirectory = strings.NewReplacer("/${PROJECT_ROOT}", ".", "${PROJECT_ROOT}", ".", "{root:uri}", ".", "${PWD}", ".", "$PWD", ".")
	reinstallOptions = []string{"-U", "--upgrade", "--force-reinstall", "--reinstall", "-I", "--ignore-installed"}
	// pipOptions are the long options of pip install that matter here. pip accepts any prefix of one.
	pipOptions = []string{"--requirement", "--constraint", "--editable", "--index-url", "--extra-index-url", "--no-index",
		"--find-links", "--upgrade", "--force-reinstall", "--ignore-installed", "--target", "--no-binary", "--only-binary"}
	// joinedFlags matches short options without a value that precede another, as in -qr.
	joinedFlags = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^-([qvUI])([a-zA-Z].*)`) })
)

// setupContents is what a setup and its files install.
type setupContents struct {
	named       []venv.Requirement
	pins        []setupPin
	likelyPins  []venv.Requirement // from files that rc does not parse
	conda       []condaSpec
	paths       map[string]pathInstall // by resolved directory
	members     map[string]bool        // the names that uv takes from its workspace
	manager     string                 // a tool that controls the whole environment, such as "uv sync"
	source      string                 // the first setting that selects an index, for PackagePlan.CompareOnly
	lastDir     string                 // where a line at the end of the setup would run
	lockFiles   []string               // the files that the manager reads, even if they do not exist
	locked      map[string]int         // by package, the number of versions in lockFiles
	upgradesAll bool                   // uv upgrades its lock file

	project   string
	step      int  // counts the commands
	reinstall bool // the current command replaces installed packages
	inList    bool // a requirements file is being read
	inLock    bool // the requirements being read are a lock file, or its sources
	visited   map[string]bool
}

// setupPin is a requirement or a constraint, which can replace an installed package.
type setupPin struct {
	venv.Requirement
	where     string // "setup" or the name of a file
	reinstall bool   // its command has an option such as -U
	inList    bool   // it is from a requirements file
	inLock    bool   // it is from a lock file, or from what the lock file is made from
}

// pathInstall is an installation from a directory.
type pathInstall struct {
	extras []string
	step   int
}

func newSetupContents(project string) *setupContents {
	return &setupContents{project: project, paths: map[string]pathInstall{}, members: map[string]bool{},
		locked: map[string]int{}, visited: map[string]bool{}}
}

func readSetup(s Submission) *setupContents {
	c := newSetupContents(s.Dir)
	start := cmp.Or(s.Top, s.Dir)
	for _, name := range []string{"PIP_CONSTRAINT", "UV_CONSTRAINT"} {
		c.readConstraintVariable(name, s.Env[name], start)
	}
	c.readScript(s.Setup, start, "setup")
	outsideSubshells := regexp.MustCompile(`\([^()]*\)`).ReplaceAllString(withoutComments(s.Setup), "")
	c.lastDir = start
	for _, call := range script.Calls([]string{"sh", "-c", outsideSubshells + "\ntrue"}) {
		c.lastDir = c.locate(start, call.Dir)
	}
	return c
}

// withoutComments also joins continued lines. Shell scripts and requirements files share this syntax.
func withoutComments(text string) string {
	return strings.ReplaceAll(commentPattern().ReplaceAllString(text, ""), "\\\n", " ")
}

// textOnce returns the text of a file, or "" if it has already been read.
func (c *setupContents) textOnce(file string) string {
	if c.visited[file] {
		return ""
	}
	c.visited[file] = true
	return localText(filepath.Split(file))
}

// locate returns the local path of a name that a command in dir uses. If dir lacks it, the name is
// relative to the project: dir is wrong after "(cd x)", because script.Calls ignores subshells.
func (c *setupContents) locate(dir, name string) string {
	if filepath.IsAbs(name) {
		return resolved(name)
	}
	if file := filepath.Join(dir, name); localpath.Exists(file) {
		return resolved(file)
	}
	return resolved(filepath.Join(c.project, name))
}

func (c *setupContents) readScript(text, start, where string) {
	text = withoutComments(text)
	for _, m := range variableAssignment().FindAllStringSubmatch(text, -1) {
		c.noteSetting(where, m[1], m[2])
		c.readConstraintVariable(m[1], strings.Trim(m[2], `"'`), start)
	}
	for _, call := range script.Calls([]string{"sh", "-c", text}) {
		c.step++
		dir := c.locate(start, call.Dir)
		if call.ByShell || strings.HasSuffix(call.File, ".sh") {
			file := c.locate(dir, call.File)
			c.readScript(c.textOnce(file), dir, filepath.Base(file))
			continue
		}
		c.readCommand(append([]string{path.Base(call.File)}, call.Args...), dir, where)
	}
}

// readConstraintVariable reads the files in PIP_CONSTRAINT or UV_CONSTRAINT, and ignores other variables.
func (c *setupContents) readConstraintVariable(name, value, dir string) {
	if name != "PIP_CONSTRAINT" && name != "UV_CONSTRAINT" {
		return
	}
	for file := range strings.FieldsSeq(currentDirectory.Replace(value)) {
		file = c.locate(dir, file)
		c.readRequirements(file, dir, false)
		delete(c.visited, file) // a command may also install it
	}
}

// spellOut returns an installer's arguments with each option as a word of its own, and in full.
func spellOut(args []string) (words []string) {
	for i, word := range args {
		for m := joinedFlags().FindStringSubmatch(word); m != nil; m = joinedFlags().FindStringSubmatch(word) {
			words, word = append(words, "-"+m[1]), "-"+m[2]
		}
		option, value, _ := strings.Cut(word, "=")
		if value == "" && i+1 < len(args) {
			value = args[i+1]
		}
		// For uv, --extra is an option of its own, whose value is a name.
		isFull := slices.Contains(valueOptions, option) && (option != "--extra" || !strings.ContainsAny(value, "/$"))
		full := slices.DeleteFunc(slices.Clone(pipOptions), func(full string) bool { return !strings.HasPrefix(full, option) })
		if strings.HasPrefix(option, "--") && !isFull && len(full) == 1 {
			word = full[0] + word[len(option):]
		}
		words = append(words, word)
	}
	return words
}

func (c *setupContents) readCommand(words []string, dir, where string) {
	has := func(word string) bool { return slices.Contains(words, word) }
	isPip := slices.ContainsFunc(words, func(word string) bool { return strings.TrimRight(word, ".0123456789") == "pip" })
	if isPip {
		words = spellOut(words)
	}
	c.reinstall = slices.ContainsFunc(reinstallOptions, has)
	if has("uv") {
		c.readUVUpgrades(words, where)
	}
	switch {
	case isPip && has("config") && has("set"):
		for i, word := range words[:len(words)-1] { // such as global.index-url, followed by its value
			c.noteSetting(where, strings.TrimPrefix(path.Ext(word), "."), words[i+1])
		}
	case isPip && has("install"):
		c.readArguments(words[slices.Index(words, "install")+1:], dir, dir, where, true)
	case (isPip && has("sync")) || has("pip-sync"):
		c.manager, c.inLock = "pip sync", true
		c.readNamedLists(words, dir)
		c.inLock = false
	case has("uv") && (has("sync") || has("export")):
		c.manager = "uv sync"
		if m := regexp.MustCompile(`--(?:project|directory)[ =](\S+)`).FindStringSubmatch(strings.Join(words, " ")); m != nil {
			dir = c.locate(dir, m[1])
		}
		c.readManagedProject(dir, uvLock)
	case has("install") && (has("poetry") || has("pdm") || has("pipenv")):
		c.manager = words[slices.IndexFunc(words, func(word string) bool { return word == "poetry" || word == "pdm" || word == "pipenv" })]
		c.readManagedProject(dir, c.manager+".lock", "Pipfile")
	case words[0] == "pixi":
		c.manager = "pixi"
		c.readManagedProject(dir, pixiFile)
	case slices.Contains([]string{"conda", "mamba", "micromamba"}, words[0]) || (words[0] == "create" && has("-p")):
		// The "create" case matches "$(command -v conda) env create -p", whose first words are lost
		// in parsing.
		c.manager = "conda"
		for _, word := range words {
			c.mention(word)
			if spec, ok := parseCondaSpec(word); ok {
				c.conda = append(c.conda, spec)
			}
			if ext := path.Ext(word); ext == ".yml" || ext == ".yaml" {
				c.readCondaPins(c.locate(dir, word))
				c.readLoosely(c.locate(dir, word))
			}
		}
	case strings.HasPrefix(words[0], "python") && has(setupFile) && (has("develop") || has("install")):
		c.installProject(dir, pathInstall{})
	default: // such as sed or cat, in a pipe to the installer
		c.readNamedLists(words, dir)
	}
}

// readUVUpgrades reads the options with which a uv command upgrades packages that it does not request.
func (c *setupContents) readUVUpgrades(words []string, where string) {
	line := strings.Join(words, " ")
	c.upgradesAll = c.upgradesAll || regexp.MustCompile(` (sync|lock)( .*)? (-U|--upgrade)( |$)`).MatchString(line)
	for _, m := range regexp.MustCompile(` (?:-P|--upgrade-package)[ =](\S+)`).FindAllStringSubmatch(line, -1) {
		if r, ok := venv.ParseRequirement(m[1]); ok {
			c.pins = append(c.pins, setupPin{Requirement: r, where: where, reinstall: true})
		}
	}
}

func (c *setupContents) readNamedLists(words []string, dir string) {
	for _, word := range words {
		if strings.HasSuffix(word, ".txt") && strings.Contains(word, "requirements") {
			c.readRequirements(c.locate(dir, word), dir, true)
		}
	}
}

// readArguments reads the arguments of pip install, or a line of a requirements file. Packages are
// relative to dir, and included files to base. installs is false for constraints.
func (c *setupContents) readArguments(args []string, dir, base, where string, installs bool) {
	for i := 0; i < len(args); i++ {
		if !strings.HasPrefix(args[i], "-") {
			c.readTarget(args[i], dir, where, installs)
			continue
		}
		option, value, hasValue := strings.Cut(args[i], "=")
		switch {
		case len(args[i]) > 2 && strings.Contains("rceif", args[i][1:2]): // -rfile
			option, value = args[i][:2], strings.TrimPrefix(args[i][2:], "=")
		case !hasValue && slices.Contains(valueOptions, option) && i+1 < len(args):
			i++
			value = args[i]
		case !hasValue:
			value = "true"
		}
		isConstraint := option == "-c" || strings.HasPrefix(option, "--constraint")
		isList := isConstraint || option == "-r" || strings.HasPrefix(option, "--requirement")
		switch {
		case isList && strings.Contains(value, "://"):
			c.source = cmp.Or(c.source, where+" reads requirements from a URL, which may choose an index")
		case isList:
			c.readRequirements(c.locate(base, value), dir, installs && !isConstraint)
		case option == "-e" || option == "--editable":
			c.readEditable(value, dir, where)
		case option == "--group":
			c.readLikelyPins(c.locate(dir, pyprojectFile))
			c.readLoosely(c.locate(dir, pyprojectFile))
		case option != "-I": // which noteSetting would take for -i
			c.noteSetting(where, option, value)
		}
	}
}

func (c *setupContents) readRequirements(file, dir string, installs bool) {
	name := filepath.Base(file)
	switch {
	case strings.HasPrefix(name, "pylock."):
		c.manager = "a lock file"
		c.readLock(file)
		return
	case name == pyprojectFile || name == setupFile:
		c.readDependencies(filepath.Dir(file), nil)
		return
	}
	defer func(inList, inLock bool) { c.inList, c.inLock = inList, inLock }(c.inList, c.inLock)
	text := c.textOnce(file)
	c.inList = true
	c.inLock = c.inLock || strings.Contains(text, "autogenerated by") || slices.Contains(strings.FieldsFunc(name, unicode.IsPunct), "lock")
	for line := range strings.Lines(withoutComments(text)) {
		line = strings.TrimSpace(line)
		option, value, _ := strings.Cut(line, " ")
		switch {
		case option == "-e" || option == "--editable": // the path may contain spaces
			c.readEditable(strings.Trim(value, `"' `), dir, name)
		case strings.HasPrefix(line, "-"):
			c.readArguments(spellOut(strings.Fields(line)), dir, filepath.Dir(file), name, installs)
		case line != "":
			requirement, _, _ := strings.Cut(line, " --") // such as --hash
			c.readTarget(requirement, dir, name, installs)
		}
	}
}

// readEditable reads the value of -e, in which a bare name is a directory.
func (c *setupContents) readEditable(target, dir, where string) {
	if r, byName := venv.ParseRequirement(target); byName && !r.FromURL {
		target = "./" + target
	}
	c.readTarget(target, dir, where, true)
}

// readTarget reads a requirement, a path or a URL.
func (c *setupContents) readTarget(target, dir, where string, installs bool) {
	r, byName := venv.ParseRequirement(target)
	location, _, _ := strings.Cut(target, ";")
	if r.FromURL {
		_, location, _ = strings.Cut(location, "@")
	}
	location, egg, _ := strings.Cut(location, "#egg=")
	location, extras, _ := strings.Cut(strings.TrimSpace(location), "[")
	location = strings.TrimPrefix(strings.TrimPrefix(location, "file:"), "//")
	location = currentDirectory.Replace(location)
	// pip reads a bare name as a package, even beside a directory of that name.
	if mayBePath := !byName || r.FromURL; mayBePath && location != "" {
		if project := c.locate(dir, location); isProject(project) || path.IsAbs(location) {
			c.installProject(project, pathInstall{extras: slices.Concat(r.Extras, venv.Names(extras))})
			return
		}
	}
	if names := venv.Names(egg); len(names) > 0 {
		r, byName = venv.Requirement{Name: names[0], FromURL: true}, true
	}
	if !byName {
		// A repository or a wheel usually has the name of its package.
		stem, _, _ := strings.Cut(path.Base(location), "@")
		if strings.HasSuffix(stem, ".whl") {
			stem, _, _ = strings.Cut(stem, "-")
		}
		r = venv.Requirement{Name: packagelist.Normalize(strings.TrimSuffix(stem, ".git")), FromURL: true}
	}
	if installs {
		c.named = append(c.named, r)
	}
	c.pins = append(c.pins, setupPin{Requirement: r, where: where, reinstall: c.reinstall && installs, inList: c.inList, inLock: c.inLock})
}

func isProject(dir string) bool {
	return localpath.Exists(filepath.Join(dir, pyprojectFile)) || localpath.Exists(filepath.Join(dir, setupFile))
}

func (c *setupContents) installProject(dir string, install pathInstall) {
	earlier, found := c.paths[dir]
	if found && earlier.step == c.step {
		return
	}
	install.step = c.step
	install.extras = slices.Concat(earlier.extras, install.extras)
	c.paths[dir] = install
	c.readDependencies(dir, install.extras)
}

// readDependencies reads what the project in dir requires with some extras.
func (c *setupContents) readDependencies(dir string, extras []string) {
	declared := localPyproject(dir).Project
	if declared == nil || len(declared.Dependencies)+len(declared.Extras) == 0 { // they are dynamic, or in another format
		for _, name := range []string{pyprojectFile, setupFile, "setup.cfg"} {
			c.readLikelyPins(filepath.Join(dir, name))
			c.readLoosely(filepath.Join(dir, name))
		}
		return
	}
	requirements := declared.Dependencies
	for _, extra := range slices.Sorted(maps.Keys(declared.Extras)) {
		if slices.Contains(extras, packagelist.Normalize(extra)) {
			requirements = slices.Concat(requirements, declared.Extras[extra])
		}
	}
	reinstall := c.reinstall
	c.reinstall = false // upgrading a project leaves its dependencies alone
	for _, requirement := range requirements {
		c.readTarget(requirement, dir, pyprojectFile, true)
	}
	c.reinstall = reinstall
	c.readUVSources(dir)
}

// readUVSources reads the dependencies that uv does not take from an index.
func (c *setupContents) readUVSources(dir string) {
	var file struct {
		Tool struct {
			UV struct{ Sources map[string]any }
		}
	}
	_ = toml.Unmarshal([]byte(localText(dir, pyprojectFile)), &file) // the build reports an invalid file
	for _, name := range slices.Sorted(maps.Keys(file.Tool.UV.Sources)) {
		source, _ := file.Tool.UV.Sources[name].(map[string]any)
		if location, isPath := source["path"].(string); isPath {
			c.installProject(c.locate(dir, location), pathInstall{})
		}
		if source["git"] != nil || source["url"] != nil || source["path"] != nil {
			r := venv.Requirement{Name: packagelist.Normalize(name), FromURL: true}
			c.pins = append(c.pins, setupPin{Requirement: r, where: pyprojectFile})
		}
		if source["workspace"] == true {
			c.members[packagelist.Normalize(name)] = true
		}
	}
}

// readManagedProject reads a project that a tool such as uv sync installs, with the tool's files.
func (c *setupContents) readManagedProject(dir string, files ...string) {
	defer func(outer bool) { c.inLock = outer }(c.inLock)
	c.inLock = true
	c.installProject(dir, pathInstall{})
	c.readLoosely(filepath.Join(dir, pyprojectFile))
	root := cmp.Or(workspaceOf(dir), dir)
	c.readUVSources(root)
	for _, name := range files {
		c.readLock(filepath.Join(root, name))
	}
}

// readLock reads a manager's file. uv, Poetry, PDM and pylock.toml begin each locked version with its name.
func (c *setupContents) readLock(file string) {
	if slices.Contains(c.lockFiles, file) {
		return
	}
	c.lockFiles = append(c.lockFiles, file)
	for line := range strings.Lines(localText(filepath.Split(file))) {
		if name, found := strings.CutPrefix(line, "name = "); found {
			c.locked[packagelist.Normalize(strings.Trim(name, "\"'\r\n"))]++
		}
	}
	c.readLoosely(file)
}

// readLoosely reads a file whose format rc does not parse. Every word counts as a package, and every
// path as an installation, so rc may miss a warning but does not give a false one.
func (c *setupContents) readLoosely(file string) {
	dir := filepath.Dir(file)
	seen := map[string]bool{}
	for line := range strings.Lines(c.textOnce(file)) {
		if strings.Contains(line, "sha256") || seen[line] { // most of a lock file
			continue
		}
		seen[line] = true
		line, _, _ = strings.Cut(line, "#")
		if strings.Contains(line, requirementsFile) {
			c.readRequirements(filepath.Join(dir, requirementsFile), dir, true)
		}
		c.mention(line)
		if m := relativePath().FindStringSubmatch(line); m != nil && isProject(c.locate(dir, m[1])) {
			c.installProject(c.locate(dir, m[1]), pathInstall{})
		}
	}
}

// readLikelyPins finds the versions that a file such as setup.py may require, except for its build.
func (c *setupContents) readLikelyPins(file string) {
	contents := buildRequirements().ReplaceAllString(withoutComments(localText(filepath.Split(file))), "")
	for _, text := range versionedRequirement().FindAllString(contents, -1) {
		if r, ok := venv.ParseRequirement(text); ok {
			c.likelyPins = append(c.likelyPins, r)
		}
	}
}

func (c *setupContents) mention(text string) {
	for _, name := range venv.Names(text) {
		c.named = append(c.named, venv.Requirement{Name: name})
	}
}

// installOf returns how the setup installs a package from its local directory, if it does.
func (c *setupContents) installOf(p *venv.Package) (pathInstall, bool) {
	if install, found := c.paths[p.Dir]; found {
		return install, true
	}
	if p.Dir != "" && c.members[p.Name] {
		return pathInstall{step: c.step}, true
	}
	return pathInstall{}, false
}

func (c *setupContents) names(name string) bool {
	return slices.ContainsFunc(c.named, func(r venv.Requirement) bool { return r.Name == name })
}

// pinsExactly reports whether a requirement or constraint allows only one version of a package.
func (c *setupContents) pinsExactly(name string) bool {
	return slices.ContainsFunc(c.pins, func(pin setupPin) bool { return pin.Name == name && strings.Contains(pin.Specifier, "==") })
}

func (c *setupContents) namesAlways(name string) bool {
	return slices.ContainsFunc(c.named, func(r venv.Requirement) bool { return r.Name == name && !r.Conditional })
}

// namesConditionally reports whether the setup installs a package only on some platforms.
func (c *setupContents) namesConditionally(name string) bool {
	return c.names(name) && !c.namesAlways(name)
}

// gpuTwinOf returns the declared package that has the same modules as a CPU package, or "".
func (c *setupContents) gpuTwinOf(name string) string {
	base := strings.TrimSuffix(name, "-cpu")
	gpu := base + "-gpu"
	for _, pin := range c.pins {
		isTwin := strings.HasPrefix(pin.Name, gpu) || (pin.Name == base && base != name)
		if isTwin && c.names(pin.Name) && !c.namesAlways(name) {
			return pin.Name
		}
	}
	return ""
}
