package python

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/jobenv/packagelist"
)

// activateConda replaces the virtual environment with an active conda environment.
func (l *laptop) activateConda() {
	l.write("../forge/envs/lab/conda-meta/python-3.9.23-h0_cpython.json", "{}")
	l.site = "../forge/envs/lab/lib/python3.9/site-packages"
	l.Setenv("CONDA_PREFIX", filepath.Join(l.Top, "../forge/envs/lab"))
}

func TestReadCondaFileUnderstandsEachFormOfDependency(t *testing.T) {
	specs, pip, err := readCondaFile("environment.yml", `dependencies:
  - python=3.9  # comment
  - conda-forge::NumPy 1.26.*
  - "scipy >=1.10,<2"
  - ruamel.yaml==0.18.6
  - libcxx=14.0.6=h848a8c0_0
  - tqdm
  - pip: [six==1.0]
`)
	const want = "[{python ==3.9.* false} {numpy ==1.26.* false} {scipy >=1.10,<2 false} {ruamel.yaml ==0.18.6 false} {libcxx ==14.0.6.* true} {tqdm  false}] [six==1.0]"
	if got := fmt.Sprint(specs, pip); got != want || err != nil {
		t.Errorf("got %s, %v\nwant %s", got, err, want)
	}
}

func TestInitUsesTheCondaFileOrSaysWhyNot(t *testing.T) {
	const valid = "dependencies: [numpy]"
	for _, c := range []struct {
		text, names, whyNot string
		inVenv              bool
	}{
		{text: valid, names: "environment.yml"},
		{text: valid, names: "environment.yml", inVenv: true, whyNot: "virtual environment"},
		{text: valid, names: "environment.yml requirements.txt", whyNot: "pip requirements"},
		{text: valid, names: "environment.yml pylock.toml", whyNot: "lock file"},
		{names: "environment.yml", whyNot: "no conda packages"},
		{text: valid, whyNot: "!/environment.yml"},
		{text: "name: a\ndependencies: [numpy", names: "environment.yml", whyNot: "environment.yml:2"},
		{text: "dependencies: [libcxx=14.0.6=h848a8c0_0]", names: "environment.yml", whyNot: "--from-history"},
	} {
		l := newLaptop(t)
		if !c.inVenv {
			l.activateConda()
		}
		for name := range strings.FieldsSeq(c.names) {
			l.write(name, "")
		}
		l.write("environment.yml", c.text)
		p, err := Propose(l.Dir, strings.Fields(c.names))
		if err != nil {
			t.Fatal(err)
		}
		_, reason, _ := strings.Cut(strings.Join(p.Notes, " "), "environment.yml is not used")
		used := strings.Contains(strings.Join(p.Commands, "\n"), "env create")
		if used != (c.whyNot == "") || used != (reason == "") || !strings.Contains(reason, c.whyNot) || (used && !p.LocalPackages) {
			t.Errorf("%+v: got %+v", c, p)
		}
	}
}

func TestInitInstallsEditablePackagesAfterTheCondaFile(t *testing.T) {
	l := newLaptop(t)
	l.activateConda()
	l.write(".git/HEAD", "")
	l.write("environment.yml", "dependencies: [numpy]")
	l.installEditable("app 1", ".")
	l.installEditable("lib 1", "my lib")
	l.installEditable("ignored 1", "ignored")
	l.installEditable("outside 1", "../outside")
	p, err := Propose(l.Dir, []string{"environment.yml", "setup.py", "my lib/setup.py"})
	if err != nil {
		t.Fatal(err)
	}
	if p.Commands[len(p.Commands)-1] != "pip install -e . -e './my lib'" || strings.Contains(fmt.Sprint(p.Notes), "not used") {
		t.Errorf("got %+v", p)
	}
}

// installWithConda is like install. condaName is conda's name for the package.
func (l *laptop) installWithConda(condaName, release string, requires ...string) {
	info := l.install(release, requires...)
	_, version, _ := strings.Cut(release, " ")
	l.write("../forge/envs/lab/conda-meta/"+condaName+"-"+version+"-0.json", `{"files": ["`+info+`METADATA"]}`)
}

func TestACondaSetupGetsTheLocalVersionsUnlessItAsksForOthers(t *testing.T) {
	for dependencies, want := range map[string]string{
		"[pytorch, python>=3.8]":           "keep arrow==1; conda pytorch==2.5; conda typing_extensions==4; conda setuptools==69; conda python==3.9",
		"[pytorch=2.5, python=3.9.1]":      "keep arrow==1; conda pytorch==2.5; conda typing_extensions==4; conda setuptools==69; conda python==3.9",
		"[numpy]":                          "keep arrow==1; conda pytorch==2.5; conda typing_extensions==4; keep typing-extensions==4; conda setuptools==69; conda python==3.9",
		"[pytorch=2.4]":                    "keep arrow==1; conda setuptools==69; conda python==3.9",
		"[python=3.12, {pip: [arrow==2]}]": "conda pytorch==2.5; conda typing_extensions==4; keep typing-extensions==4; conda setuptools==69",
	} {
		l := newLaptop(t)
		l.activateConda()
		l.installWithConda("pytorch", "torch 2.5", "typing-extensions")
		l.installWithConda("typing_extensions", "typing-extensions 4")
		l.installWithConda("setuptools", "setuptools 69")
		l.install("arrow 1")
		l.write("environment.yml", "dependencies: "+dependencies)
		l.Setup = "rm -r \"$RC_ENV\"\n$(command -v micromamba || echo conda) env create -y -p \"$RC_ENV\" -f environment.yml"
		plan := PlanPackages(l.Submission)
		if got := linesOf(plan, packagelist.Kept, packagelist.Conda); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", dependencies, got, want)
		}
		if got := linesOf(plan, packagelist.Kept, packagelist.Checked); !strings.Contains(got, " torch==2.5") || !strings.Contains(got, " typing-extensions==4") {
			t.Errorf("%s: the host compares only %s", dependencies, got)
		}
		if _, err := packagelist.Parse(plan.List.Format()); err != nil {
			t.Error(err)
		}
	}
}

func TestThePlanNamesTheCondaPackagesThatTheJobLacks(t *testing.T) {
	l := newLaptop(t)
	l.activateConda()
	l.write("requirements.txt", "numpy")
	l.installWithConda("pytorch", "torch 2.5", "sympy")
	for _, name := range []string{"numpy", "sympy", "six", "pip", "setuptools"} {
		l.installWithConda(name, name+" 1")
	}
	l.install("arrow 1", "six")
	if got := fmt.Sprint(PlanPackages(l.Submission).CondaOnly); got != "[torch]" {
		t.Errorf("got %s, want only torch", got)
	}
}
