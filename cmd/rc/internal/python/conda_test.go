package python

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// activateConda replaces the virtual environment with an active conda environment.
func (l *laptop) activateConda() {
	l.write("../forge/envs/lab/conda-meta/python-3.9.23-h0_cpython.json", "{}")
	l.site = "../forge/envs/lab/lib/python3.9/site-packages"
	l.Setenv("CONDA_PREFIX", filepath.Join(l.Top, "../forge/envs/lab"))
}

func TestReadCondaFileUnderstandsEachFormOfDependency(t *testing.T) {
	specs, err := readCondaFile("environment.yml", `dependencies:
  - python=3.9  # comment
  - conda-forge::NumPy 1.26.*
  - "scipy >=1.10,<2"
  - ruamel.yaml==0.18.6
  - libcxx=14.0.6=h848a8c0_0
  - tqdm
  - pip: [six==1.0]
`)
	const want = "[{python ==3.9.* false} {numpy ==1.26.* false} {scipy >=1.10,<2 false} {ruamel.yaml ==0.18.6 false} {libcxx ==14.0.6.* true} {tqdm  false}]"
	if got := fmt.Sprint(specs); got != want || err != nil {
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
