package python

import (
	"cmp"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/jobenv/packagelist"
)

const fromGit = `{"url": "https://ann:hunter2@example.com/six.git", "vcs_info": {"vcs": "git", "commit_id": "0a1b"}}`

func TestSetupKeepsTheLocalVersionsUnlessItAsksForOthers(t *testing.T) {
	const all = "keep numpy==2; keep pandas==1; keep torch==2.5"
	for _, c := range []struct {
		setup, file, text, variable, want string
		off                               bool
	}{
		{want: all},
		{text: "-i https://example.com/simple\npandas>=1", want: all},
		{file: "poetry.lock", want: all},
		{text: "numpy==1", want: "keep pandas==1; keep torch==2.5"},
		{text: "pandas>=2", want: "keep torch==2.5"},
		{text: "pandas @ git+https://example.com/pandas", want: "keep torch==2.5"},
		{setup: "pip install -qU pandas", want: "keep torch==2.5"},
		{setup: "pip install -U pandas --extra-index-url https://example.com/simple", want: "keep numpy==2 always; keep pandas==1 always; keep torch==2.5"},
		{setup: "pip install ./pandas", file: "pandas/setup.py", want: "keep torch==2.5"},
		{file: "pins.txt", text: "pandas==2", variable: "pins.txt", want: "keep torch==2.5"},
		{setup: "pip install -U pip -r requirements.txt", text: "pandas", want: "keep numpy==2 always; keep pandas==1 always; keep torch==2.5"},
		{setup: "pip install -r requirements.txt -I torch", text: "numpy", want: "keep numpy==2 always; keep pandas==1"},
		{setup: "pip install .", file: "setup.py", text: "setup(install_requires=['numpy>=1, <2', 'torch>=2'])", want: "keep pandas==1; keep torch==2.5"},
		{setup: "pip install --group a", file: "pyproject.toml", text: "[dependency-groups]\na = ['pandas[x] == 2']", want: "keep torch==2.5"},
		{setup: "pip install .", file: "pyproject.toml", text: "[build-system]\nrequires = ['a[b]',\n'numpy==1']", want: all},
		{setup: "uv sync"},
		{off: true},
	} {
		l := newLaptop(t)
		l.install("pandas 1", "numpy")
		for _, release := range []string{"numpy 2", "torch 2.5+cpu", "nvidia-cudnn-cu12 9", "pip 24", "setuptools 65"} {
			l.install(release)
		}
		l.write(cmp.Or(c.file, "requirements.txt"), c.text)
		l.Setup, l.Enabled, l.Env = cmp.Or(c.setup, l.Setup), !c.off, map[string]string{"UV_CONSTRAINT": c.variable}
		if got := linesOf(PlanPackages(l.Submission), packagelist.Kept, packagelist.Own); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestSetupKeepsASetuptoolsThatTheUserInstalled(t *testing.T) {
	for name, prepare := range map[string]func(*laptop){
		"conda":       (*laptop).activateConda,
		"Python 3.12": func(l *laptop) { l.write(".venv/pyvenv.cfg", "version = 3.12.1\n") },
	} {
		l := newLaptop(t)
		prepare(l)
		l.install("setuptools 79")
		l.write("requirements.txt", "-i https://example.com/simple")
		if got := linesOf(PlanPackages(l.Submission), packagelist.Kept); got != "keep setuptools==79" {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestACondaPackageGivesOnlyAConstraint(t *testing.T) {
	l := newLaptop(t)
	l.write(".venv/conda-meta/history", "")
	info := l.install("numpy 2+conda", "six")
	l.write(info+"INSTALLER", "conda")
	l.write(info+"direct_url.json", `{"url": "file:///build/numpy", "dir_info": {}}`)
	l.install("pandas 1", "numpy")
	l.install("six 1")
	plan := l.expect("install pandas==1; install six==1", "uv pip install pandas==1 six==1", "")
	if got, want := linesOf(plan, packagelist.Kept, packagelist.Own), "keep numpy==2; keep pandas==1; keep six==1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestEveryOwnCopyIsListedWithTheLineThatInstallsIt(t *testing.T) {
	for name, c := range map[string]struct {
		install   func(l *laptop)
		own, step string
	}{
		"repository": {func(l *laptop) { l.write(l.install("six 1")+"direct_url.json", fromGit) },
			"own six==1 0a1b", "uv pip install 'six @ git+https://example.com/six.git@0a1b'"},
		"signed URL": {func(l *laptop) {
			l.write(l.install("six 1", "absent")+"direct_url.json", `{"url": "https://example.com/six.whl?token=hunter2"}`)
		}, "own six==1", "uv pip install 'six @ https://example.com/six.whl' --no-deps"},
		"wheel": {func(l *laptop) {
			address := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(l.Top), "/") + "/dist/six.whl"}
			l.write(l.install("six 1")+"direct_url.json", `{"url": "`+address.String()+`"}`)
		}, "own six==1", "uv pip install ./dist/six.whl"},
		"directory":     {func(l *laptop) { l.installEditable("six 1", "lib/six") }, "own six==1 directory", "uv pip install -e ./lib/six"},
		"outside":       {func(l *laptop) { l.installEditable("six 1", "../six") }, "own six==1 directory", "Move it into the project"},
		"private build": {func(l *laptop) { l.install("six 1+lab1") }, "own six==1+lab1", " --index-url URL six==1+lab1 --no-deps"},
		"local repository": {func(l *laptop) {
			l.write("lib/six/setup.py", "")
			address := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(l.Top), "/") + "/lib/six"}
			l.write(l.install("six 1")+"direct_url.json", `{"url": "`+address.String()+`", "vcs_info": {"vcs": "git", "commit_id": "0a1b"}}`)
		}, "own six==1 0a1b directory", "uv pip install -e ./lib/six"},
		"egg": {func(l *laptop) { l.write(l.site+"/six-1-py3.11.egg", "") }, "own six==1", "Copy its source code"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLaptop(t)
			c.install(l)
			l.install("dateutil 2", "six")
			l.write("requirements.txt", "dateutil\n")
			l.Enabled = false
			plan := PlanPackages(l.Submission)
			if got, want := strings.TrimSpace(plan.List.Format()), c.own+"\nkeep six"; !strings.HasSuffix(got, "rc.\n"+want) {
				t.Errorf("got the list\n%s\nwant\n%s", got, want)
			}
			steps := strings.Join(plan.Installed[1].Steps, "\n")
			if !strings.Contains(steps, c.step) || !strings.Contains(fmt.Sprint(plan.Warnings), c.step) {
				t.Errorf("got the steps %q and the warnings %q, want %q in both", steps, plan.Warnings, c.step)
			}
			if strings.Contains(fmt.Sprint(plan), "hunter2") {
				t.Errorf("the plan contains the password: %v", plan)
			}
		})
	}
}

func TestADeclaredOwnCopyGetsNeitherAConstraintNorAWarning(t *testing.T) {
	const own = "own six==1 0a1b"
	for _, c := range []struct{ setup, file, text, want string }{
		{text: "six @ git+https://example.com/six.git", want: own},
		{text: "six\ngit+https://example.com/fork.git#egg=six", want: own},
		{setup: "pip install git+https://example.com/six.git@main\npip install six", want: own},
		{setup: "git clone https://example.com/six.git; pip install ./six; pip install six", want: own},
		{setup: "uv pip install .", file: "pyproject.toml", text: "[project]\nname = 'app'\ndependencies = ['six']\n[tool.uv.sources]\nsix = {git = 'x'}", want: own},
		{setup: "uv sync", file: "uv.lock", text: `name = "six"`, want: own},
		{setup: "make install", want: own},
		{setup: "pip install six\n# published: six", want: "keep six==1"},
		{setup: "pip install six==2\n# published: six"},
		{setup: "# uses the packages of the host"},
	} {
		l := newLaptop(t)
		l.write(l.install("six 1")+"direct_url.json", fromGit)
		l.write(cmp.Or(c.file, "requirements.txt"), c.text)
		l.Setup = cmp.Or(c.setup, l.Setup)
		plan := PlanPackages(l.Submission)
		if got := linesOf(plan, packagelist.Own, packagelist.Kept); got != c.want || plan.Warnings != nil {
			t.Errorf("%+v: got the lines %q and the warnings %q", c, got, plan.Warnings)
		}
	}
}

func TestAVersionWithoutAConstraintIsCompared(t *testing.T) {
	l := newLaptop(t)
	l.activateConda()
	l.installWithConda("numpy", "numpy 2")
	l.write(l.install("six 2.dev1+g0a1b")+"direct_url.json", fromGit)
	l.Setup = "pip install numpy==1 six\n# published: six"
	if got, want := linesOf(PlanPackages(l.Submission), packagelist.Kept, packagelist.Checked), "check numpy==2 exempt fixed; check six==2.dev1 exempt fixed"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOnlyTheUsersDirectoryMustReplaceAURL(t *testing.T) {
	for dir, want := range map[string]string{"lib/six": "own six==1 directory", ".venv/src/six": "own six==1"} {
		l := newLaptop(t)
		l.installEditable("six 1", dir)
		l.write("requirements.txt", "six @ git+https://example.com/upstream")
		plan := PlanPackages(l.Submission)
		if got := linesOf(plan, packagelist.Own); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if steps := plan.Installed[0].Steps; dir == "lib/six" && steps[0] != "Remove the URL of six from requirements.txt" {
			t.Errorf("got the steps %q", steps)
		}
	}
}

func TestAPackageOfOldPipMayBeThePublishedOne(t *testing.T) {
	l := newLaptop(t)
	l.write(l.site+"/six-1-py3.11.egg-info/PKG-INFO", "Name: six\nVersion: 1\n")
	l.write("requirements.txt", "six")
	if got := fmt.Sprint(PlanPackages(l.Submission).Warnings); !strings.Contains(got, "cannot tell") || !strings.Contains(got, "# published: six") {
		t.Errorf("got the warnings %s", got)
	}
}
