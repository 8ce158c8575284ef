package setupenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	// installModule creates a real virtual environment with the module pkg.m, unless the build has a base.
	installModule = `[ -e "$RC_ENV/pyvenv.cfg" ] || { "$PYTHON" -m venv --without-pip "$RC_ENV"; cd "$RC_ENV"/lib/*/site-packages
		mkdir pkg; echo 'value = "plain" if __debug__ else "optimized"; here = lambda: 0' >pkg/m.py; }`
	// importModule prints the module's value, and whether Python compiled the module.
	importModule = `
import sys
compiled = []
sys.addaudithook(lambda event, args: event == "compile" and str(args[1]).endswith("/m.py") and compiled.append(1))
from pkg import m
assert m.here.__code__.co_filename == m.__file__
print(m.value, "compiled" if compiled else "cached")`
	// findModule precedes code that changes the module or its loader.
	findModule = `
import builtins, importlib.machinery as machinery, os, pkg
path, Loader, usual = pkg.__path__[0] + "/m.py", machinery.SourceFileLoader, compile
text, stat = open(path).read(), os.stat(path)
def write(text):
    open(path, "w").write(text)
    os.utime(path, ns=(stat.st_atime_ns, stat.st_mtime_ns))
def rewrite(self, data, path, *args, **options):
    return usual(data.replace(b"plain", b"other"), path, "exec")
def use(**methods):
    import sys
    sys.path_importer_cache[os.path.dirname(path)] = machinery.FileFinder(os.path.dirname(path), (type("Own", (Loader,), methods), [".py"]))
`
)

// pythonJobs returns a function that runs Python code in a job, whose stdout must be want.
func (h *host) pythonJobs() func(p Plan, code, want string, env ...string) {
	out, err := exec.Command("python3", "-c", "import sys; print(sys.executable)").Output()
	if err != nil {
		h.t.Skipf("python3 does not run: %v", err)
	}
	return func(p Plan, code, want string, env ...string) {
		h.t.Helper()
		p.Text = installModule + p.Text
		var stderr strings.Builder
		cmd := h.command(p, nil, `python -c "$CODE"`, append(env, "PYTHON="+strings.TrimSpace(string(out)), "CODE="+code)...)
		cmd.Stderr = &stderr
		if got, err := cmd.Output(); err != nil || string(got) != want+"\n" {
			h.t.Errorf("job %d printed %q (%v), want %q:\n%s", h.jobs, got, err, want, &stderr)
		}
	}
}

func TestLaterJobsReuseBytecode(t *testing.T) {
	for name, p := range map[string]Plan{"shared": {}, "cloned": {Project: "p"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHost(t)
			run := h.pythonJobs()
			run(p, importModule, "plain compiled")
			run(p, importModule, "optimized compiled", "PYTHONOPTIMIZE=1", "PYTHONDONTWRITEBYTECODE=1")
			run(p, importModule, "plain cached")
			run(p, importModule, "optimized cached", "PYTHONOPTIMIZE=1", "PYTHONDONTWRITEBYTECODE=1")

			entries, err := filepath.Glob(filepath.Join(h.store, "*", bytecodeDir, "*"))
			must(t, err)
			for _, entry := range entries {
				must(t, os.Truncate(entry, 40)) // as after a kill
			}
			run(p, importModule, "plain compiled")
			run(p, importModule, "plain cached")
		})
	}
}

func TestADerivedEnvironmentReusesOnlyTheBytecodeOfUnchangedModules(t *testing.T) {
	run := newHost(t).pythonJobs()
	run(Plan{Project: "p"}, importModule, "plain compiled")
	run(Plan{Project: "p", Text: "; :"}, importModule, "plain cached")
	const patch = `; cd "$RC_ENV"/lib/*/site-packages/pkg; /bin/sed s/plain/other/ m.py >new; /bin/touch -r m.py new; mv -f new m.py`
	run(Plan{Project: "p", Text: patch}, importModule, "other compiled")
	run(Plan{Project: "p"}, importModule, "plain cached")
}

func TestNoJobRunsTheBytecodeOfAnotherJobsCode(t *testing.T) {
	const patch = `write(text.replace("plain", "other"))`
	for name, c := range map[string]struct{ project, before, after string }{
		"a replaced file":        {"p", "os.remove(path); " + patch, ""},
		"an edit that is undone": {"p", "os.chmod(path, 0o644); " + patch, "write(text)"},
		"a patched loader":       {"p", "Loader.source_to_code = rewrite", ""},
		"a patched compile":      {"p", "builtins.compile = lambda *args, **options: rewrite(None, *args)", ""},
		"a loader that reads":    {"p", `use(get_data=lambda self, path: open(path, "rb").read().replace(b"plain", b"other"))`, ""},
		"a loader that compiles": {"p", "use(source_to_code=rewrite)", ""},
		"root in a shared one":   {"", "os.chmod(pkg.__path__[0], 0o755); use(source_to_code=rewrite)", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHost(t)
			run, p := h.pythonJobs(), Plan{Project: c.project}
			changed := findModule + c.before + importModule + "\n" + c.after
			run(p, changed, "other compiled")
			run(p, importModule, "plain compiled")
			if c.after != "" { // the edited text was the environment's own for a while
				return
			}
			run(p, changed, "other compiled") // nor does the cache hide the job's own change
			if entries, err := filepath.Glob(filepath.Join(h.store, "*", bytecodeDir, "*")); len(entries) != 1 {
				t.Errorf("the cache contains %q (%v), want only the environment's own module", entries, err)
			}
		})
	}
}

func TestABuildCompilesOnlyIfPythonWritesNoBytecode(t *testing.T) {
	p := Plan{Text: `echo "uv=$UV_COMPILE_BYTECODE pip=$PIP_COMPILE"`}
	h := newHost(t)
	h.want(h.command(p, nil, ":"), "", "uv= pip=0\n")
	h = newHost(t)
	h.want(h.command(p, nil, ":", "PYTHONDONTWRITEBYTECODE=1"), "", "uv=1 pip=\n")
}
