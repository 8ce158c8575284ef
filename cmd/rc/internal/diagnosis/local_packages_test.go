package diagnosis

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/local/python"
	"rcd/internal/files/worktree"
	"rcd/internal/jobenv/packagelist"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

const noModule = "ModuleNotFoundError: No module named "

func withEnvironment() machine {
	return machine{
		files: []string{".rc.yaml"},
		texts: map[string]string{"requirements.txt": "numpy\nSix == 1.16\n"},
		plan: python.PackagePlan{
			Environment: root + "/.venv",
			Installed: []python.LocalPackage{
				{Name: "numpy", Version: "1.26.4"}, {Name: "six", Pinned: true}, {Name: "ruamel-yaml"}, {Name: "tqdm"}, {Name: "plugin"},
				{Name: "acme-inside", Direct: true, Editable: true, Dir: root + "/lib", Path: "lib"},
				{Name: "acme-ignored", Direct: true, Editable: true, Dir: root + "/vendor/x"},
				{Name: "acme-outside", Direct: true, Editable: true, Dir: home + "/other"},
				{Name: "acme-app", Direct: true, Editable: true, Dir: root + "/app", Path: "app"},
				{Name: "acme-git", Direct: true, Steps: []string{"pip install git+URL"}},
			},
			Undeclared: []packagelist.Package{{Name: "ruamel-yaml"}, {Name: "tqdm"}},
			LeftOut:    []python.LeftOut{{Name: "plugin", Reason: "requires acme-git"}, {Name: "acme-app", Reason: "requires acme-git"}},
		},
		modules: map[string]Module{
			"numpy": {Packages: []string{"numpy"}}, "six": {Packages: []string{"six"}}, "plugin": {Packages: []string{"plugin"}},
			"ruamel": {Packages: []string{"ruamel-yaml"}}, "inside": {Packages: []string{"acme-inside"}},
			"ignored": {Packages: []string{"acme-ignored"}}, "outside": {Packages: []string{"acme-outside"}},
			"app":     {Packages: []string{"acme-app"}},
			"private": {Packages: []string{"acme-git"}},
		},
	}
}

func TestPackageAdviceUsesTheLocalEnvironment(t *testing.T) {
	const key = "local-packages: true"
	const removed = "Traceback (most recent call last):\n  File \"/p/t.py\", line 1, in <module>\n  File \"/p/.venv/lib/site-packages/numpy/__init__.py\", line 4, in __getattr__\n"
	for _, c := range []struct {
		output, want, never        string
		got, compareOnly, declined bool
	}{
		{output: noModule + "'ruamel'", want: key + " to defaults in .rc.yaml   Or add ruamel-yaml tqdm to requirements.txt"},
		{output: noModule + "'ruamel'", compareOnly: true, want: "Add ruamel-yaml tqdm to", never: key},
		{output: noModule + "'ruamel'", got: true, want: "after submitting", never: key},
		{output: noModule + "'ruamel'", compareOnly: true, want: "also give its index"},
		{output: noModule + "'ruamel'", declined: true, want: "Add ruamel-yaml tqdm to", never: key},
		{output: noModule + "'plugin'", want: "plugin requires acme-git", never: "requirements.txt"},
		{output: noModule + "'inside'", want: "uv pip install -e ./lib", never: "acme"},
		{output: noModule + "'app'", want: "uv pip install -e ./app --no-deps", never: key},
		{output: noModule + "'ignored'", want: ".rcignore: !/vendor/x/", never: key},
		{output: noModule + "'outside'", want: "/home/ann/other", never: "requirements.txt"},
		{output: noModule + "'private'", want: "pip install git+URL", never: "requirements.txt"},
		{output: noModule + "'absent'", got: true, want: "local pip install"},
		{output: noModule + "'absent'", want: "add absent to", never: key},
		{output: noModule + "'numpy.old'", want: key},
		{output: "AttributeError: module 'numpy' has no attribute 'float'", want: key + " to defaults in .rc.yaml   Or add numpy==1.26.4 to"},
		{output: "ImportError: cannot import name 'Inf' from 'numpy.core' (/x.py)", want: key},
		{output: removed + "AttributeError: `np.float_` was removed in the NumPy 2.0 release.", want: key},
		{output: removed + "AttributeError: 'Net' object has no attribute 'fc'"},
		{output: "AttributeError: module 'numpy' has no attribute 'float'", got: true},
		{output: "AttributeError: module 'numpy' has no attribute 'float'", compareOnly: true},
		// The setup pins six, which would override the local version.
		{output: "AttributeError: module 'six' has no attribute 'x'"},
		{output: "AttributeError: module 'os' has no attribute 'x'"},
	} {
		m, f := withEnvironment(), failed("python t.py", c.output)
		f.Job.Setup, f.GotLocalPackages = "uv pip install -r requirements.txt", c.got
		f.DeclinedLocalPackages = c.declined
		if c.compareOnly {
			m.plan.CompareOnly, m.plan.OtherIndex = "the setup chooses an index", true
		}
		got := m.diagnose(f).Advice.String()
		if !strings.Contains(got, c.want) || (c.want == "" && got != "") || (c.never != "" && strings.Contains(got, c.never)) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestOnlyAFailureForLackOfAPythonNamesIt(t *testing.T) {
	for log, want := range map[string]string{
		"rc: " + packagelist.NotLocalVersion + "numpy==2 (the job has 1), because " + packagelist.LacksPython + "3.15 and uses 3.11": "3.15",
		"rc: uv found no Python for the project; ask an operator to install python3.14.2, pass a mirror":                             "3.14",
		"rc: warning: using the host's Python; ask an operator to install python3.15\nmake: not found":                               "",
	} {
		f := failed("python t.py", log)
		f.Job.SetupFailed = true
		if got := lackedPython(f); got != want {
			t.Errorf("%s: got %q, want %q", log, got, want)
		}
	}
}

func TestARefusedBuildGetsTheLineThatInstallsTheOwnCopy(t *testing.T) {
	for message, want := range map[string]string{
		packagelist.NotOwnCopy + "acme-git, but requests that name": "the job needs your own copy of acme-git. pip install git+URL",
		packagelist.NotLocalVersion + "numpy==1.26.4":               "",
	} {
		f := failed("python t.py", "No solution found\nrc: "+message)
		f.Job.Setup, f.Job.SetupFailed = "uv pip install -r requirements.txt", true
		if got := withEnvironment().diagnose(f).Advice.String(); got != want {
			t.Errorf("%s: got %q, want %q", message, got, want)
		}
	}
}

func TestPackageAdviceFindsALibraryInTheProject(t *testing.T) {
	for files, want := range map[string]string{
		"libs/mylib/setup.py libs/mylib/mylib/__init__.py": "pip install -e ./libs/mylib",
		"libs/x/pyproject.toml libs/x/src/mylib/core.py":   "pip install -e ./libs/x",
		"mylib/setup.py mylib/mylib.py":                    "pip install -e ./mylib",
		"libs/mylib/__init__.py":                           `If it is "libs/mylib", add --env PYTHONPATH=libs`,
		"src/mylib/__init__.py pyproject.toml":             "add --env PYTHONPATH=src",
		"loggers/__init__.py loggers/mylib/__init__.py":    "if its package has the same name",
		"tools/mylib.py":                                   "if its package has the same name",
	} {
		m, tree := machine{files: strings.Fields(files)}, &worktree.Tree{}
		for _, name := range m.files {
			tree.Entries = append(tree.Entries, worktree.Entry{Path: name})
		}
		m.modules = map[string]Module{"mylib": {Paths: pathsOf(tree, "mylib")}}
		f := failed("python t.py", noModule+"'mylib'")
		f.Job.Setup = "pip install six"
		if got := m.diagnose(f).Advice.String(); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", files, got, want)
		}
	}
}

func TestModulesAreMappedToTheirPackages(t *testing.T) {
	for _, site := range []string{"lib/python3.12/site-packages/", "Lib/site-packages/"} {
		dir := t.TempDir()
		for name, text := range map[string]string{
			site + "PyYAML-6.0.dist-info/RECORD":     "yaml/__init__.py,sha256=x,1\r\n_yaml.cpython-312.so,,\r\n",
			site + "protobuf-5.0.dist-info/RECORD":   "google/protobuf/any.py,,\n",
			site + "my_lib-1.dist-info/RECORD":       "_my_lib.pth,,\n",
			site + "PyYAML-6.0.dist-info/METADATA":   "Name: PyYAML\nVersion: 6.0\n",
			site + "protobuf-5.0.dist-info/METADATA": "Name: protobuf\nVersion: 5.0\n",
			site + "my_lib-1.dist-info/METADATA":     "Name: my_lib\nVersion: 1\n",
			site + "fork-1.dist-info/METADATA":       "Name: fork\nVersion: 1\n",
			site + "fork-1.dist-info/top_level.txt":  "six\n",
			site + "_my_lib.pth":                     filepath.Join(dir, "code") + "\n",
			"code/acme/core.py":                      "",
		} {
			name = filepath.Join(dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o777), os.WriteFile(name, []byte(text), 0o666)); err != nil {
				t.Fatal(err)
			}
		}
		for module, want := range map[string]string{
			"yaml": "pyyaml", "_yaml": "pyyaml", "yam": "", "google.protobuf": "protobuf", "google.cloud": "", "acme": "my-lib", "six": "fork",
		} {
			if got := packagesWith(dir, module); !slices.Equal(got, strings.Fields(want)) {
				t.Errorf("%s in %s: got %q, want %q", module, site, got, want)
			}
		}
	}
}

func TestAnOldLocalPyTorchIsBlamedForANewGPU(t *testing.T) {
	const noKernel = "RuntimeError: CUDA error: no kernel image is available for execution on the device"
	for _, c := range []struct {
		output, capability string
		got, want          bool
	}{
		{noKernel, "12.0", true, true},
		{"ptxas fatal   : Value 'sm_120' is not defined for option 'gpu-name'", "12.0", true, true},
		{noKernel, "12.0", false, false},
		{noKernel, "6.1", true, false}, // a newer release would not support it either
		{"RuntimeError: CUDA out of memory", "12.0", true, false},
	} {
		f := failed("train", c.output)
		f.GotLocalPackages, f.Job.Cards = c.got, []wire.Card{{ComputeCap: c.capability}}
		hint := withOldPackages(suggest.Message{}, &report{job: f.Job, facts: f}).String()
		if strings.Contains(hint, "--no-local-packages") != c.want {
			t.Errorf("%+v: got %q", c, hint)
		}
	}
}

func TestAPackageFromPipIsNotRequestedFromConda(t *testing.T) {
	m, f := withEnvironment(), failed("python t.py", noModule+"'ruamel'")
	m.plan.CompareOnly = "setup uses conda"
	f.Job.Setup = "rm -r \"$RC_ENV\"\nconda env create -p \"$RC_ENV\" -f environment.yml"
	if got := m.diagnose(f).Advice.String(); !strings.HasSuffix(got, ": pip install ruamel-yaml tqdm") {
		t.Errorf("got %q", got)
	}
}
