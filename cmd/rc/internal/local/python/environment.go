package python

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/venv"
	"rcd/internal/jobenv/script"
)

// This file finds the environment that a job's command would use on this machine.

var (
	// uvCall captures the arguments of uv in a line of a script.
	uvCall = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\buv[ \t]+([^\n;&|]*)`) })
	// venvPath captures a path that ends in .venv.
	venvPath = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?:^|[^\w./-])((?:[\w./-]*/)?\.venv)(?:$|[^\w.-])`) })
	// uvValueOptions are the options of uv run that take a value, apart from those ending in -package.
	uvValueOptions = strings.Fields(`--project --directory --extra --no-extra --group --no-group --only-group --env-file -w --with
		--with-editable --with-requirements -p --python --python-platform --index --default-index -i --index-url --extra-index-url
		-f --find-links --index-strategy --keyring-provider -P --upgrade-group --resolution --prerelease --fork-strategy
		--exclude-newer --link-mode -C --config-setting --cache-dir --color --allow-insecure-host --config-file`)
	// taskFiles are the scripts that task runners read.
	taskFiles = map[string][]string{"make": {"GNUmakefile", "Makefile", "makefile"}, "just": {"justfile", "Justfile"}}
)

// Rival is an environment that a job's script mentions, although another one is active.
type Rival struct {
	Dir     string
	Script  string // as in the command, or "the script" for one that has no file
	Mention string // "uv run" or ".venv"
}

// findEnvironment returns the environment that the command would use, or "". If the command is a
// script that may choose another one, it also returns that.
func (s Submission) findEnvironment() (string, *Rival) {
	calls, inline := s.calls()
	if len(calls) == 1 {
		if dir := s.namedBy(calls[0], inline); dir != "" {
			return dir, nil
		}
	}
	dirs := localpath.UpToRepository(s.Dir)
	active := venv.Active(dirs)
	rival := s.findRival(calls, inline)
	switch {
	case rival == nil:
		return cmp.Or(active, venv.OfProject(dirs)), nil
	case active == "":
		return rival.Dir, nil
	case venv.Same(active, rival.Dir):
		return active, nil
	}
	return active, rival
}

// calls returns the programs that the command starts. inline is the text of the command.
func (s Submission) calls() (calls []script.Call, inline string) {
	command := slices.Clone(s.Command)
	if len(command) > 2 && script.IsShell(command[0]) {
		for i, word := range command {
			command[i] = withoutComments(word)
		}
	}
	isCD := func(call script.Call) bool { return call.File == "cd" }
	return slices.DeleteFunc(script.Calls(command), isCD), strings.Join(command, " ")
}

// namedBy returns the environment that a call of uv run, or of a path such as .venv/bin/python, uses.
// It returns "" for other calls.
func (s Submission) namedBy(call script.Call, inline string) string {
	dir := localJoin(s.WorkDir, call.Dir)
	if strings.TrimSuffix(filepath.Base(call.File), ".exe") == "uv" {
		return s.uvEnvironment(call.Args, dir, inline)
	}
	programs := filepath.Dir(localJoin(dir, call.File))
	isPath := filepath.Base(call.File) != call.File
	if name := filepath.Base(programs); isPath && (name == "bin" || name == "Scripts") && venv.Is(filepath.Dir(programs)) {
		return filepath.Dir(programs)
	}
	return ""
}

// uvEnvironment returns the environment in which uv runs a command. It returns "" if args are not
// those of uv run, if the environment does not exist yet, or if uv finds no project, in which case
// it chooses like any other command. text may assign uv's variables.
func (s Submission) uvEnvironment(args []string, dir, text string) string {
	options, isRun := uvRunOptions(args)
	if _, noProject := options["--no-project"]; !isRun || noProject {
		return ""
	}
	if _, prefersActive := options["--active"]; prefersActive {
		if active := venv.ActiveVirtual(localpath.UpToRepository(s.Dir)); active != "" { // uv ignores conda here
			return active
		}
	}
	variable := func(name string) string {
		for _, m := range variableAssignment().FindAllStringSubmatch(text, -1) {
			if m[1] == name {
				return strings.Trim(m[2], `"'`)
			}
		}
		return os.Getenv(name)
	}
	start := localJoin(localJoin(dir, options["--directory"]), cmp.Or(options["--project"], variable("UV_PROJECT")))
	for _, project := range localpath.UpTo(start, "") {
		if !localpath.Exists(filepath.Join(project, pyprojectFile)) {
			continue
		}
		env := localJoin(cmp.Or(workspaceOf(project), project), cmp.Or(variable("UV_PROJECT_ENVIRONMENT"), ".venv"))
		return valueIf(venv.Is(env), env)
	}
	return ""
}

// uvRunOptions returns the options that precede the command in the arguments of uv run.
func uvRunOptions(args []string) (options map[string]string, isRun bool) {
	options = map[string]string{}
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		option, value, hasValue := strings.Cut(args[i], "=")
		takesValue := slices.Contains(uvValueOptions, option) || strings.HasSuffix(option, "-package")
		switch {
		case args[i] == "run" && !isRun:
			isRun = true
		case !strings.HasPrefix(option, "-"):
			return options, isRun
		case takesValue && !hasValue && i+1 < len(args):
			i++
			options[option] = args[i]
		default:
			options[option] = value
		}
	}
	return options, isRun
}

// syncsWithUV reports whether the command, or a script that it starts, calls uv run in a way that first
// restores the locked versions.
func (s Submission) syncsWithUV() bool {
	calls, inline := s.calls()
	texts := []string{inline}
	for _, call := range calls {
		texts = append(texts, s.shellText(s.withTaskFile(call)))
	}
	text := strings.Join(texts, "\n")
	if os.Getenv("UV_NO_SYNC") != "" || strings.Contains(text, "UV_NO_SYNC=") {
		return false
	}
	return slices.ContainsFunc(uvCall().FindAllStringSubmatch(text, -1), func(m []string) bool {
		options, isRun := uvRunOptions(strings.Fields(m[1]))
		_, noSync := options["--no-sync"]
		_, noProject := options["--no-project"]
		return isRun && !noSync && !noProject
	})
}

// withTaskFile replaces a call of a task runner with one of the script that it reads.
func (s Submission) withTaskFile(call script.Call) script.Call {
	for _, name := range taskFiles[call.File] {
		if localpath.Exists(filepath.Join(localJoin(s.WorkDir, call.Dir), name)) {
			return script.Call{File: name, Dir: call.Dir, ByShell: true}
		}
	}
	return call
}

// findRival returns the first environment that the command's scripts mention, or nil.
func (s Submission) findRival(calls []script.Call, inline string) *Rival {
	if len(calls) > 1 {
		if rival := s.mentionedIn("the script", inline, s.WorkDir); rival != nil {
			return rival
		}
	}
	for _, call := range calls {
		call = s.withTaskFile(call)
		name := call.File
		if name == script.Stdin {
			name = "the script"
		}
		if rival := s.mentionedIn(name, s.shellText(call), localJoin(s.WorkDir, call.Dir)); rival != nil {
			return rival
		}
	}
	return nil
}

// shellText returns the commands of a shell script, or the #! line of another script. A Python
// program that mentions uv run usually just documents how to start it.
func (s Submission) shellText(call script.Call) string {
	if !call.ByShell && filepath.Base(call.File) == call.File { // a program in PATH
		return ""
	}
	text := call.Head(s.WorkDir, os.Stdin)
	first, _, _ := strings.Cut(text, "\n")
	interpreter, hasInterpreter := strings.CutPrefix(first, "#!")
	isShell := hasInterpreter && slices.ContainsFunc(strings.Fields(interpreter), script.IsShell)
	if call.ByShell || isShell || filepath.Ext(call.File) == ".sh" {
		return withoutComments(text)
	}
	return valueIf(hasInterpreter, interpreter)
}

// mentionedIn returns the first existing environment that a script in dir mentions, or nil.
func (s Submission) mentionedIn(name, text, dir string) *Rival {
	for _, m := range uvCall().FindAllStringSubmatch(text, -1) {
		if env := s.uvEnvironment(strings.Fields(m[1]), dir, text); env != "" {
			return &Rival{Dir: env, Script: name, Mention: "uv run"}
		}
	}
	for _, m := range venvPath().FindAllStringSubmatch(text, -1) {
		// The start of a path such as "$ROOT/.venv" is unknown, so also try the project's directories.
		candidates := []string{localJoin(dir, m[1])}
		for _, parent := range localpath.UpToRepository(s.Dir) {
			candidates = append(candidates, filepath.Join(parent, ".venv"))
		}
		if at := slices.IndexFunc(candidates, venv.Is); at >= 0 {
			return &Rival{Dir: candidates[at], Script: name, Mention: ".venv"}
		}
	}
	return nil
}

// localJoin returns the path that name means in the directory dir.
func localJoin(dir, name string) string {
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(dir, name)
}
