package e2e

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"rcd/internal/jobenv/packagelist"
)

// localProject returns a Git repository that has a real virtual environment and enables
// local-packages in .rc.yaml. sh runs a script in the repository, where pip installs into that
// environment. The host can install greeting 1.0 and 2.0, and the wheels in more. It finds them
// through a pip.conf that the client does not see.
func (c *Cluster) localProject(t *testing.T, more ...string) (d *desk, sh func(script string) string) {
	flags := c.pipFlags(t)
	wheels := strings.TrimPrefix(flags[len(flags)-1], "PIP_FIND_LINKS=")
	host := &desk{t: t, dir: c.SharedDir()}
	host.write("pip/pip.conf", "[global]\nno-index = true\nfind-links = "+wheels+"\n")

	d = c.desk(t)
	// UV_OFFLINE keeps uv away from the public index even if rc fails to pass pip's settings on.
	d.write(".rc.yaml", "defaults:\n  sync: .\n  mirror: true\n  local-packages: true\n  env: {PATH: '/usr/bin:/bin', UV_OFFLINE: 1, XDG_CONFIG_DIRS: "+host.dir+"}\n"+
		"profiles:\n  listed: {setup: pip install -r requirements.txt}\n")
	d.write(".gitignore", ".venv\n*.egg-info\n__pycache__\n")
	d.write("requirements.txt", "greeting\n")
	d.write("train.py", printGreeting)
	sh = func(script string) string {
		t.Helper()
		cmd := exec.Command("sh", "-ec", `pip() { .venv/bin/python "$(echo "$PIP_FIND_LINKS"/pip-*.whl)/pip" -q "$@"; }; `+script)
		cmd.Dir, cmd.Env = d.dir, append(c.Env(""), "PIP_NO_INDEX=1", "PIP_FIND_LINKS="+wheels)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	sh(debianPython + " -m venv --without-pip .venv; pip install greeting==1.0")
	for _, wheel := range more {
		sh("cp " + wheel + " " + wheels)
	}
	sh("git init -q; git add .; git -c user.name=ann -c user.email=ann@example.org commit -qm first")
	return d, sh
}

// uvWheel returns the path of uv's wheel, which hosts need to install local packages.
func uvWheel(t *testing.T) string {
	wheel := os.Getenv("RC_TEST_UV_WHEEL")
	if wheel == "" {
		t.Skip("run pip download uv, and set RC_TEST_UV_WHEEL to the absolute path of the wheel")
	}
	return wheel
}

// Building an environment is slow, so this full-tier test checks three rules with a single build.
func TestAJobGetsLocalVersionsForksAndUnlistedPackages(t *testing.T) {
	t.Parallel()
	uv := uvWheel(t)
	d, sh := Start(t, bin, Options{Controllers: 1, Devices: 1}).localProject(t, uv)
	site := sh("echo .venv/lib/*/site-packages") + "/"
	for _, name := range []string{"unlisted", "forked"} { // version 1 of each is both installed and published
		info := name + "-1.dist-info"
		d.write(site+name+".py", "VERSION = 'published'")
		d.write(site+info+"/METADATA", "Metadata-Version: 2.1\nName: "+name+"\nVersion: 1\n")
		d.write(site+info+"/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
		d.write(site+info+"/RECORD", "")
		sh("cd " + site + "; " + debianPython + " -m zipfile -c $PIP_FIND_LINKS/" + name + "-1-py3-none-any.whl " + name + ".py " + info)
	}
	d.write(site+"forked-1.dist-info/direct_url.json", `{"url": "file://`+d.dir+`/lib", "dir_info": {"editable": true}}`)
	d.write("lib/pyproject.toml", pyproject(`"setuptools", "wheel"`, "setuptools.build_meta", "[project]\nname = 'forked'\nversion = '1'\n"))
	d.write("lib/forked.py", "VERSION = 'fork'")
	d.write("requirements.txt", "greeting\nforked\n")
	d.prints("1.0 fork published", "", "run", "-n", "--profile", "listed", "--", "python", "-c",
		"import greeting, forked, unlisted; print(greeting.VERSION, forked.VERSION, unlisted.VERSION)")
}

func TestTheFirstJobHasAnUnlistedLocalPackage(t *testing.T) {
	t.Parallel()
	uv := uvWheel(t)
	d, _ := Start(t, bin, Options{Controllers: 1, Devices: 1}).localProject(t, uv)
	d.prints("1.0", "greeting", "run", "-n", "--", "python", "train.py")
}

func TestAJobWithLocalPackagesMayHideTheLocalEnvironment(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can mount the project at its own path: run the tests as root")
	}
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	d := c.desk(t)
	d.dir = c.SharedDir() // the host sees the local environment
	d.write(".venv/pyvenv.cfg", "version = 3.12.1\n")
	d.write(".venv/bin/python", "")
	d.write(".venv/lib/python3.12/site-packages/six-1.16.0.dist-info/METADATA", "Name: six\nVersion: 1.16.0\n")
	d.write("train.py", "")
	run := []string{"run", "-n", "--mirror", "--setup", "# nothing", "--env", c.withoutPython(t) + ":" + d.dir + "/.venv/bin"}
	d.prints(d.dir, "", append(run, "--local-packages", "--", "/bin/pwd")...)
	d.rc(0, "would hide the active environment", append(run, "--", "/bin/pwd")...)
}

func TestAForkThatFailsToBuildIsNeverTakenFromTheIndex(t *testing.T) {
	t.Parallel()
	uv := uvWheel(t)
	d, sh := Start(t, bin, Options{Controllers: 1, Devices: 1}).localProject(t, uv)
	project := func(name, buildRequires, code string) {
		d.write("lib/"+name+"/pyproject.toml", pyproject(`"setuptools", "wheel"`+buildRequires, "setuptools.build_meta", ""))
		d.write("lib/"+name+"/setup.py", "from setuptools import setup\n"+code)
		d.write("lib/"+name+"/"+name+".py", "")
	}
	project("greeting", "", "import os\nassert 'RC_JOB_ID' not in os.environ\nsetup(name='greeting', version='1.5')")
	project("app", "", "setup(name='app', version='1', install_requires=['greeting'])")
	project("plugin", `, "greeting"`, "import greeting\nsetup(name='plugin', version='1')")
	sh("pip install -e lib/greeting -e lib/app -e lib/plugin")
	d.prints("['app']", "greeting (failed to build), plugin (failed to build)", "run", "-n", "--", "python", "-c",
		"from importlib.util import find_spec; print([name for name in ('app', 'greeting', 'plugin') if find_spec(name)])")
}

func TestAMissingUVIsCachedButAFailingIndexIsNot(t *testing.T) {
	t.Parallel()
	var status atomic.Int32
	index := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(int(status.Load())) }))
	defer index.Close()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	d, _ := c.localProject(t)
	host := &desk{t: t, dir: c.SharedDir()}
	host.write("pip/pip.conf", "[global]\nno-index = true\nfind-links = "+index.URL+"\n")
	run := []string{"run", "-n", "--env", "XDG_CONFIG_DIRS=" + host.dir, "--", "printenv", "RC_JOB_ID"}
	status.Store(http.StatusBadGateway)
	d.rc(0, "the host could not install uv", run...)
	status.Store(http.StatusNotFound)
	builder := d.rc(0, "neither the host nor its package index has uv", run...)
	d.rc(0, "has uv (see: rc logs "+builder+")", run...)
}

func TestTheListOfPackagesNeverReachesTheCheckout(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	d := c.desk(t)
	sh := func(script string) string {
		t.Helper()
		cmd, stdout, stderr := c.shell(t, d.dir, "", script)
		if err := cmd.Run(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, stderr)
		}
		return strings.TrimSpace(stdout.String())
	}
	d.write(".gitignore", ".venv\n")
	d.write("train.py", "")
	d.write(".venv/pyvenv.cfg", "version = 3.12.1\n")
	d.write(".venv/lib/python3.12/site-packages/six-1.16.0.dist-info/METADATA", "Name: six\nVersion: 1.16.0\n")
	sh("git init -q; git add .; git -c user.name=ann -c user.email=ann@example.org commit -qm first")
	// The package list does not appear in the job's git status, and does not become a result even
	// if the job touches it.
	d.prints("install six==1.16.0", "", "run", "-n", "--mirror", "--local-packages", "--env", c.withoutPython(t), "--", "sh", "-ec",
		"PATH=/usr/bin:/bin; git status --short; grep ^install "+packagelist.FileName+"; touch "+packagelist.FileName+" result")
	if about := d.rc(0, "", "describe", "j-1"); !strings.Contains(about, "(not modified)") {
		t.Errorf("the commit counts as modified:\n%s", about)
	}
	if files := d.rc(0, "", "files", "j-1"); !strings.Contains(files, "result") || strings.Contains(files, packagelist.FileName) {
		t.Errorf("the results are:\n%s", files)
	}
	d.rc(0, "", "fetch", "j-1")
	for _, source := range []string{"j-1:.", "j-1:@sync"} {
		copied := filepath.Join(t.TempDir(), "copy")
		d.rc(0, "", "cp", "--outside-links", source, copied)
		if names := sh("ls -A " + copied); !strings.Contains(names, "train.py") || strings.Contains(names, packagelist.FileName) {
			t.Errorf("rc cp %s created:\n%s", source, names)
		}
	}
	// The MCP tools send the same list.
	path := c.withoutPython(t)
	startAgentWith(t, c.Env(AdminToken)).must("succeeded", "run",
		`{"command":"[[ $(cat %s) = *six==1.16.0* ]]","sync":%q,"local_packages":true,"env":{"PATH":%q},"max_runtime":"1h"}`, packagelist.FileName, d.dir, strings.TrimPrefix(path, "PATH="))
	if status := sh("git status --short"); status != "?? result" {
		t.Errorf("git status of the checkout:\n%s", status)
	}
}

func TestAnUnpinnedRequirementGetsItsLocalVersionOrFork(t *testing.T) {
	t.Parallel()
	uv := uvWheel(t)
	d, sh := Start(t, bin, Options{Controllers: 1, Devices: 1}).localProject(t, uv)
	train := []string{"run", "-n", "--profile", "listed", "--", "python", "train.py"}
	d.prints("1.0", "", train...)

	d.write("third_party/greeting/setup.py", "from setuptools import *\nsetup(name='greeting', version='1.5', py_modules=['greeting'])")
	d.write("third_party/greeting/pyproject.toml", pyproject(`"setuptools", "wheel"`, "setuptools.build_meta", ""))
	d.write("third_party/greeting/greeting.py", "VERSION = 'fork'")
	sh("pip install -e third_party/greeting")
	d.prints("1.0", "", "again", "j-1")
	d.prints("fork", "", "again", "j-1", "--mirror")

	// A checkout without a virtual environment, such as a colleague's, gets only the packages that
	// the setup command installs.
	if err := os.RemoveAll(filepath.Join(d.dir, ".venv")); err != nil {
		t.Fatal(err)
	}
	d.prints("2.0", "", train...)
}

func TestSetupGetsTheLocalVersionAndOwnCopyOrFails(t *testing.T) {
	t.Parallel()
	d, sh := Start(t, bin, Options{Controllers: 1, Devices: 1}).localProject(t)
	train := []string{"run", "-n", "--profile", "listed", "--", "python", "train.py"}
	// With a source of its own, rc installs nothing. The build of lib needs the other version.
	d.write("requirements.txt", "--no-index\ngreeting\n./lib\n")
	d.write("lib/pyproject.toml", pyproject(`"setuptools", "wheel", "greeting==2.0"`, "setuptools.build_meta", "[project]\nname = 'lib'\nversion = '1'\n"))
	d.prints("1.0", "", train...)

	sh(`cp "$PIP_FIND_LINKS"/greeting-1.0-*.whl .; pip install --force-reinstall ./greeting-1.0-*.whl`)
	d.write("requirements.txt", "greeting\n")
	d.rc(1, "installed the published greeting 1.0", append([]string{"run", "--no-local-packages"}, train[1:]...)...)
}
