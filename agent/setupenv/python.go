package setupenv

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// FindPython returns the Python in a list of directories like PATH, or "".
func FindPython(path string) string {
	for _, name := range []string{"python3", "python"} {
		for _, dir := range filepath.SplitList(path) {
			if found, err := exec.LookPath(filepath.Join(dir, name)); err == nil && filepath.IsAbs(dir) {
				return found
			}
		}
	}
	return ""
}

// identifyPython returns a text that changes with an interpreter. Running it would add 20 ms to
// each start.
func identifyPython(path string) string {
	program, _ := filepath.EvalSymlinks(path)
	info, err := os.Stat(program)
	if err != nil || info.IsDir() {
		return ""
	}
	return fmt.Sprint(program, " ", info.Size(), " ", info.ModTime().UnixNano())
}

// Python describes an installation.
type Python struct {
	Version    string   `json:"version"` // such as 3.11
	HasVenv    bool     `json:"venv"`
	HasPip     bool     `json:"pip"`
	CanSeed    bool     `json:"ensurepip"` // it can put pip into a new environment
	HasHeaders bool     `json:"headers"`   // for extensions in C
	Packages   []string `json:"packages"`  // directories
	Scripts    []string `json:"scripts"`   // directories
	// User has the packages and the scripts of pip install --user, or nothing in a virtual environment.
	User []string `json:"user"`
}

const describePython = `import importlib.util, json, os, site, sys, sysconfig
found = {name: importlib.util.find_spec(name) is not None for name in ("venv", "pip", "ensurepip")}
print(json.dumps(dict(found, version="%d.%d" % sys.version_info[:2], packages=site.getsitepackages(),
    user=[site.getusersitepackages(), site.getuserbase() + "/bin"] if sys.prefix == sys.base_prefix else [],
    headers=os.path.exists(sysconfig.get_path("include") + "/Python.h"),
    scripts=[sysconfig.get_path("scripts"), os.path.dirname(sys.executable)])))`

// Describe runs a Python in a directory, to learn what it has.
func Describe(ctx context.Context, program, dir string) (p Python, err error) {
	cmd := exec.CommandContext(ctx, program, "-I", "-c", describePython)
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out[bytes.LastIndexByte(bytes.TrimSpace(out), '\n')+1:], &p)
	}
	if err != nil {
		trace := strings.TrimSpace(stderr.String())
		cause := cmp.Or(trace[strings.LastIndexByte(trace, '\n')+1:], err.Error())
		return p, fmt.Errorf("%s does not run as Python 3: %s", program, cause)
	}
	return p, nil
}

// MissingPackage returns the package of Debian and Ubuntu that this Python needs for an environment
// with pip, or "".
func (p Python) MissingPackage() string {
	if p.HasVenv && p.CanSeed {
		return ""
	}
	return "python" + p.Version + "-venv"
}

// makeEnvironment creates the environment before the build, and reports whether it has a Python. With
// shares, it sees the packages of the image or the host.
func (w *builder) makeEnvironment(env, project string, shares bool) (virtual bool, err error) {
	inImage, output := w.Image != "", w.output
	program := FindPython(os.Getenv("PATH"))
	if program == "" {
		return false, os.MkdirAll(filepath.Join(env, "bin"), 0o777)
	}
	p, err := Describe(context.Background(), program, project)
	if err != nil {
		return false, err
	}
	// Without -I, a module of the project could replace one of Python.
	cmd := exec.Command(program, "-I", "-m", "venv", env)
	cmd.Dir, cmd.Stdout, cmd.Stderr = project, output, output
	switch missing := p.MissingPackage(); {
	case shares && p.HasVenv && (p.HasPip || !p.CanSeed): // it has its own installer
		cmd.Args = append(cmd.Args, "--without-pip")
	case missing != "" && inImage:
		return false, fmt.Errorf("the image's Python cannot create a virtual environment; add the package %s to the image", missing)
	case missing != "":
		return false, fmt.Errorf("its Python cannot create a virtual environment with pip; ask an operator to install the package %s", missing)
	}
	if err := cmd.Run(); err != nil {
		return false, fmt.Errorf("%s -m venv: %w", program, err)
	}
	if !inImage && len(p.User) == 2 {
		p.Packages, p.Scripts = slices.Insert(p.Packages, 0, p.User[0]), slices.Insert(p.Scripts, 0, p.User[1])
	}
	if shares {
		err = p.shareWith(env)
	}
	return true, err
}

func sitePackages(env string) []string {
	libs, _ := os.ReadDir(filepath.Join(env, "lib")) // an environment without Python has none
	var all []string
	for _, lib := range libs {
		dir := filepath.Join(env, "lib", lib.Name(), "site-packages")
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			all = append(all, dir)
		}
	}
	ofPixi, _ := filepath.Glob(filepath.Join(env, "*/envs/*/lib/python*/site-packages")) // the pattern is valid
	return append(all, ofPixi...)
}

// shareWith lets an environment use the packages of an image, behind its own. --system-site-packages
// would skip those of a virtual environment of the image.
func (p Python) shareWith(env string) error {
	var lines strings.Builder
	for _, dir := range p.Packages {
		fmt.Fprintf(&lines, "import site; site.addsitedir(%s)\n", strconv.QuoteToASCII(dir))
	}
	for _, dir := range sitePackages(env) {
		// The name sorts after those of editable installs, which must win over a package of the image.
		if err := os.WriteFile(filepath.Join(dir, "zz_rc_image.pth"), []byte(lines.String()), 0o644); err != nil {
			return err
		}
	}
	// A script such as torchrun or pip names the Python of the image, which lacks the new packages.
	for _, dir := range p.Scripts {
		scripts, _ := os.ReadDir(dir) // it may not exist
		for _, script := range scripts {
			to := filepath.Join(env, "bin", script.Name())
			body := pythonScript(filepath.Join(dir, script.Name()))
			if _, err := os.Lstat(to); err == nil || body == nil {
				continue
			}
			if err := os.WriteFile(to, append([]byte("#!"+filepath.Join(env, "bin", "python")+"\n"), body...), 0o755); err != nil {
				return err
			}
		}
	}
	return nil
}

// maxScript is more than the size of a script that an installer generates for an entry point.
const maxScript = 4 << 10

// pythonScript returns such a script without its first line, or nil for any other file.
func pythonScript(name string) []byte {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() || info.Size() > maxScript {
		return nil
	}
	text, _ := os.ReadFile(name)
	first, body, _ := bytes.Cut(text, []byte("\n"))
	if !bytes.HasPrefix(first, []byte("#!/")) || !strings.HasPrefix(filepath.Base(string(first)), "python") {
		return nil
	}
	return body
}

const hookFile = "_rc_files.py"

// redirectHook runs at each start of Python, after the .pth files of editable installs. These name the
// project of the build in sys.path, or in the tables of a finder of setuptools or of the package editables.
// That of meson-python would also compile, with the paths of the build.
const redirectHook = `import os, sys

def redirect(old, new):
    def move(path):
        return new + path[len(old):] if path == old or path.startswith(old + "/") else path
    sys.path[:] = map(move, sys.path)
    for name, module in list(sys.modules.items()):
        if name.startswith("__editable__"):
            tables = getattr(module, "MAPPING", {}), getattr(module, "NAMESPACES", {})
        elif name == "editables.redirector":
            tables = (getattr(module.RedirectingFinder, "_redirections", {}),)
        else:
            if name.endswith("_editable_loader") and hasattr(module, "MesonpyMetaFinder"):
                module.collect = lambda plan, collect=module.collect: collect(
                    {kind: {move(path): to for path, to in files.items()} for kind, files in plan.items()})
                for finder in sys.meta_path:
                    if isinstance(finder, module.MesonpyMetaFinder):
                        finder._build_cmd = ["true"]
            continue
        for table in tables:
            for key, value in table.items():
                table[key] = move(value) if isinstance(value, str) else [move(path) for path in value]

def redirect_all(): # site can read a .pth file twice
    if "RC_FILES" in os.environ:
        redirect(%s, os.environ["RC_FILES"])
`

// installHooks makes the Python of an environment import the modules of the project from the
// directory of each job, and cache the bytecode of the other modules.
func installHooks(env, project string) error {
	for _, dir := range sitePackages(env) {
		hooks := fmt.Sprintf(redirectHook, strconv.QuoteToASCII(project)) + bytecodeHookFor(filepath.Dir(env), dir)
		if err := os.WriteFile(filepath.Join(dir, hookFile), []byte(hooks), 0o644); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, "zzz_rc_files.pth"), []byte("import _rc_files; _rc_files.redirect_all()\n"), 0o644); err != nil {
			return err
		}
	}
	scripts, _ := filepath.Glob(filepath.Join(env, activationScripts)) // the pattern is valid
	for _, script := range scripts {                                   // that of pixi names the project's own
		if text, _ := os.ReadFile(script); bytes.Contains(text, []byte(project)) {
			if err := os.WriteFile(script, bytes.ReplaceAll(text, []byte(project), []byte("${RC_FILES}")), 0o644); err != nil {
				return err
			}
		}
	}
	return redirectScripts(filepath.Join(env, "bin"), project)
}

// redirectScripts does the same for the scripts of a setup.py. In an editable install, each is a
// launcher that reads the script from the project.
func redirectScripts(bin, project string) error {
	source := []byte("\n__file__ = '" + project + "/")
	redirected := []byte("\n__file__ = __import__('os').environ['RC_FILES'] + '/")
	scripts, _ := os.ReadDir(bin) // the set-up may have removed it
	for _, script := range scripts {
		if info, err := script.Info(); err != nil || !info.Mode().IsRegular() || info.Size() > maxScript {
			continue
		}
		name := filepath.Join(bin, script.Name())
		text, _ := os.ReadFile(name) // what cannot be read is no launcher
		if !bytes.Contains(text, source) {
			continue
		}
		if err := os.WriteFile(name, bytes.Replace(text, source, redirected, 1), 0o755); err != nil {
			return err
		}
	}
	return nil
}
