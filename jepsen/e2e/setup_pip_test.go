package e2e

import (
	"crypto/rand"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"rcd/agent/container"
)

// packWheels makes an index from Debian's wheels, and from the back ends that Debian only installs.
const packWheels = `import glob, importlib.metadata, os, shutil, sys, zipfile
for wheel in glob.glob("/usr/share/python-wheels/*.whl"):
    shutil.copy(wheel, ".")
for name in sys.argv[1:]:
    found = importlib.metadata.distribution(name)
    stem = name + "-" + found.version
    top = found.locate_file("")
    with zipfile.ZipFile(stem + "-py3-none-any.whl", "w") as wheel:
        for file in glob.glob(name.replace("poetry_", "poetry/") + "/**/*", root_dir=top, recursive=True):
            if "__pycache__" not in file:
                wheel.write(top / file, file)
        wheel.writestr(stem + ".dist-info/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {found.version}\n")
        wheel.writestr(stem + ".dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr(stem + ".dist-info/RECORD", "")
`

// pipFlags returns the flags for jobs that have Debian's Python, and an index with "greeting" and back ends.
func (c *Cluster) pipFlags(t *testing.T, backEnds ...string) []string {
	t.Helper()
	if out, err := exec.Command(debianPython, "-c", "import ensurepip").CombinedOutput(); err != nil {
		t.Skipf("python3-venv is not installed: %v: %s", err, out)
	}
	wheels := c.SharedDir()
	pack := exec.Command(debianPython, append([]string{"-c", packWheels}, backEnds...)...)
	pack.Dir = wheels
	if out, err := pack.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	writeWheel(t, wheels, "1.0")
	writeWheel(t, wheels, "2.0")
	return []string{"run", "-n", "--sync", ".", "--env", "PATH=/usr/bin:/bin", "--env", "PIP_NO_INDEX=1", "--env", "PIP_FIND_LINKS=" + wheels}
}

// projectLayout is a kind of project. Its module has the placeholder CODE.
type projectLayout struct {
	setup  string
	files  map[string]string
	module string
	// editable: a change of the module needs no build.
	editable bool
}

func pyproject(requires, backEnd, more string) string {
	return "[build-system]\nrequires = [" + requires + "]\nbuild-backend = \"" + backEnd + "\"\n" + more
}

const demoProject = "[project]\nname = \"demo\"\nversion = \"1\"\ndescription = \"d\"\n"

var setuptoolsProject = pyproject(`"setuptools", "wheel"`, "setuptools.build_meta", demoProject)

// twoVersions runs two jobs with different code at once. Each imports the module in another directory,
// so that only the installation can find it.
func (c *Cluster) twoVersions(t *testing.T, run []string, l projectLayout) {
	meeting := c.SharedDir()
	var jobs sync.WaitGroup
	var builds [2]int
	for i, code := range []string{"first", "second"} {
		d := c.desk(t)
		for name, text := range l.files {
			d.write(name, text)
		}
		d.write(l.module, strings.ReplaceAll(l.files[l.module]+"\nvalue = 'CODE'\n", "CODE", code))
		script := "touch " + meeting + "/" + code + "; " + waitForFile(meeting+"/first") + "; " + waitForFile(meeting+"/second") + "; cd /; python -c 'import demo; print(demo.value)'"
		cmd, stdout, stderr := c.RC(t.Context(), append(run[:len(run):len(run)], "--setup", l.setup, "--fetch", "--", "sh", "-c", script)...)
		cmd.Dir = d.dir
		jobs.Go(func() {
			before := treeOf(t, d.dir)
			if err := cmd.Run(); err != nil || stdout.String() != code+"\n" || treeOf(t, d.dir) != before {
				touch(t, meeting+"/"+code)
				t.Errorf("the job with the %s code: %v, %q, and the files %s\n%s", code, err, stdout, treeOf(t, d.dir), stderr)
			}
			builds[i] = strings.Count(stderr.String(), "rc: building the environment")
		})
	}
	jobs.Wait()
	if want := map[bool]int{true: 1, false: 2}[l.editable]; builds[0]+builds[1] != want {
		t.Errorf("the jobs have built %v times, want %d in all", builds, want)
	}
}

func TestTwoJobsShareAnEditableInstallAndRunTheirOwnCode(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	c.twoVersions(t, c.pipFlags(t), projectLayout{"pip install -e .", map[string]string{"pyproject.toml": setuptoolsProject}, "demo/__init__.py", true})
}

func TestEachKindOfProjectRunsItsOwnCode(t *testing.T) {
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	run := c.pipFlags(t, "flit_core", "poetry_core")
	const extension = `#include <Python.h>
static struct PyModuleDef module = {PyModuleDef_HEAD_INIT, "fast"};
PyMODINIT_FUNC PyInit_fast(void) { return PyModule_Create(&module); }
`
	for name, l := range map[string]projectLayout{
		"src layout": {"pip install -e .", map[string]string{"pyproject.toml": setuptoolsProject + "# src\n"}, "src/demo/__init__.py", true},
		"C extension": {"pip install -e .", map[string]string{
			"pyproject.toml": pyproject(`"setuptools", "wheel"`, "setuptools.build_meta", ""), "fast.c": extension, "demo/__init__.py": "from . import fast",
			"setup.py": "from setuptools import *\nsetup(name='demo', packages=['demo'], ext_modules=[Extension('demo.fast', ['fast.c'])])",
		}, "demo/__init__.py", true},
		"setup.py alone": {"pip install wheel && pip install -e .", map[string]string{"setup.py": "from setuptools import *\nsetup(name='demo', packages=['demo'])"}, "demo/__init__.py", true},
		"flit": {"pip install -e .", map[string]string{ // it always reads __init__.py
			"pyproject.toml": pyproject(`"flit_core"`, "flit_core.buildapi", demoProject), "demo/__init__.py": "from .model import value",
		}, "demo/model.py", true},
		"Poetry": {"pip install -e .", map[string]string{
			"pyproject.toml": pyproject(`"poetry-core"`, "poetry.core.masonry.api", "[tool.poetry]\nname = \"demo\"\nversion = \"1\"\ndescription = \"d\"\nauthors = []\n"),
		}, "demo/__init__.py", true},
		"not editable": {"pip install .", map[string]string{"pyproject.toml": setuptoolsProject}, "src/demo/__init__.py", false},
		"make": {`make; pip install -e .`, map[string]string{
			"pyproject.toml": setuptoolsProject + "[tool.setuptools]\npackages = [\"demo\"]\n", "one.c": "int one(void) { return 1; }\n",
			"Makefile":         "demo/one.so: one.c\n\tcc -shared -o $@ $<\n",
			"demo/__init__.py": "import ctypes\nassert ctypes.CDLL(__path__[0] + '/one.so').one() == 1",
		}, "demo/__init__.py", true},
	} {
		t.Run(name, func(t *testing.T) { c.twoVersions(t, run, l) })
	}
	t.Run("scripts", func(t *testing.T) {
		d := c.desk(t)
		d.write("setup.py", "from setuptools import *\nsetup(name='demo', py_modules=['demo'], scripts=['bin/old'], entry_points={'console_scripts': ['new=demo:main']})")
		d.write("bin/old", "#!/usr/bin/env python\nimport demo\ndemo.main()\n")
		for _, code := range []string{"first", "second"} {
			d.write("demo.py", "def main(): print('"+code+"')")
			d.prints(code+"\n"+code, "", append(run, "--setup", "pip install -e .", "--", "sh", "-c", "cd /; old; new")...)
		}
	})
	t.Run("included requirements", func(t *testing.T) {
		d := c.desk(t)
		d.write("requirements.txt", "-r deps/base.txt\n")
		for _, version := range []string{"1.0", "2.0"} {
			d.write("deps/base.txt", "greeting=="+version)
			d.prints(version, "building", append(run, "--setup", "pip install -r requirements.txt", "--", "python", "-c", printGreeting)...)
		}
		c.twoVersions(t, append(run, "--env", "X=1"), projectLayout{"pip install -r requirements.txt", map[string]string{
			"requirements.txt": "-r more.txt\n", "more.txt": "greeting\n-e .\n", "pyproject.toml": setuptoolsProject, "demo/__init__.py": "import greeting",
		}, "demo/__init__.py", true})
	})
}

func TestAnEnvironmentInAnImageSeesItsPackages(t *testing.T) {
	engine, err := container.Find(t.Context())
	if err != nil {
		t.Skipf("no container engine: %v", err)
	}
	c := Start(t, bin, Options{Controllers: 1, Devices: 2, OneFileSystem: true})
	run := c.pipFlags(t)
	wheels := strings.TrimPrefix(run[len(run)-1], "PIP_FIND_LINKS=")
	// As in many images, the packages are in a virtual environment, and one of them has a launcher.
	base := "rc-test-" + strings.ToLower(rand.Text())
	name := base + "-venv"
	t.Cleanup(func() { _ = exec.Command(engine.Program, "rmi", "--force", name, base).Run() }) // a failed test has built neither
	d := c.desk(t)
	d.write("launch", "#!/opt/venv/bin/python\nimport runpy, sys\nrunpy.run_path(sys.argv[1])\n")
	d.write("Dockerfile", "FROM "+base+"\nRUN python3 -m venv /opt/venv && /opt/venv/bin/pip install greeting==1.0\nCOPY launch /opt/venv/bin/\nENV PATH=/opt/venv/bin:/usr/bin:/bin\n")
	build := exec.Command("sh", "-ec", "chmod +x launch; cp -r "+wheels+" wheels; "+pythonFiles+" /usr/bin/touch /usr/bin/sleep | "+
		engine.Program+" import --change 'ENV PATH=/usr/bin:/bin PIP_NO_INDEX=1 PIP_FIND_LINKS=/wheels' - "+base+"; "+engine.Program+" build --force-rm --network none -t "+name+" .")
	build.Dir, build.Env = d.dir, append(build.Environ(), engine.Env...)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c.waitEngines("box")

	run = []string{"run", "-n", "--sync", ".", "--image", name, "--pull", "never", "--mount", "/tmp"}
	l := projectLayout{"pip install -e .", map[string]string{"pyproject.toml": setuptoolsProject, "demo/__init__.py": "import greeting"}, "demo/__init__.py", true}
	c.twoVersions(t, run, l)

	d = c.desk(t)
	d.write("train.py", printGreeting)
	d.prints("2.0", "built the", append(run, "--setup", "pip install greeting==2.0", "--", "launch", "train.py")...)
	d.prints("True", "", append(run, "--setup", "pip install greeting==2.0", "--merge", "--", "python", "-c", "import os; print(os.path.sameopenfile(1, 2))")...)
	id := d.rc(0, "", append(run, "--setup", "pip install greeting==2.0", "--detach", "--", "sh", "-c", "echo ready; sleep 1000")...)
	c.waitPrinted("ready", "logs", id)
	d.prints("2.0", "", "exec", "-n", id, "--", "python", "train.py")
	c.MustRC("kill", id)
}
