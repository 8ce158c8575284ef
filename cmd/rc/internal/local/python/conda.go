package python

import (
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/venv"
	"rcd/internal/text/textfmt"
	"rcd/internal/text/yamlconf"
)

// This file reads environment.yml, and decides whether rc init uses it.

var condaFiles = []string{"environment.yml", "environment.yaml"}

// noteColumns is what remains of 80 columns after the indentation and # of a note.
const noteColumns = 76

// desktopPackages are the packages that conda env export lists for every Python on macOS or Windows.
var desktopPackages = []string{"libcxx", "vc", "vs2015_runtime", "vc14_runtime", "ucrt"}

// condaSpec is a dependency in environment.yml, such as conda-forge::numpy=1.26=py312_0.
type condaSpec struct {
	name       string
	specifiers string // as in PEP 440
	hasBuild   bool
}

// readCondaFile returns the conda dependencies in the text of an environment.yml, and the lines of
// its pip section.
func readCondaFile(name, text string) (specs []condaSpec, pip []string, err error) {
	document, err := yamlconf.Parse(name, []byte(text))
	if err != nil {
		return nil, nil, err
	}
	root, err := document.Root()
	if err != nil {
		return nil, nil, err
	}
	if err := document.CheckMapping(root); err != nil {
		return nil, nil, err
	}
	for key, value := range root.Pairs() {
		if key.Text() != "dependencies" {
			continue
		}
		for _, item := range value.Items() {
			if spec, ok := parseCondaSpec(item.Text()); ok {
				specs = append(specs, spec)
			}
			for _, section := range item.Pairs() {
				for _, line := range section.Items() {
					pip = append(pip, line.Text())
				}
			}
		}
	}
	return specs, pip, nil
}

// parseCondaSpec returns false if text does not start with a package name.
func parseCondaSpec(text string) (condaSpec, bool) {
	m := regexp.MustCompile(`^\s*(?:\S*::)?(\w[\w.-]*)\s*(.*)`).FindStringSubmatch(text)
	if m == nil {
		return condaSpec{}, false
	}
	spec := condaSpec{name: strings.ToLower(m[1]), specifiers: m[2]}
	// Unlike ==1.26, both =1.26 and a bare 1.26 allow any 1.26.x. A build can follow the version.
	if v := regexp.MustCompile(`^(=*)\s*(\d[\w.]*?)\.?\*?(?:[= ]+(\S+))?\s*$`).FindStringSubmatch(m[2]); v != nil {
		spec.specifiers, spec.hasBuild = "=="+v[2]+".*", v[3] != ""
		if v[1] == "==" && !strings.Contains(m[2], "*") {
			spec.specifiers = "==" + v[2]
		}
	}
	return spec, true
}

// condaFileVersion returns the minor Python version that an environment.yml requests, or "".
func condaFileVersion(dir, name string) string {
	specs, _, _ := readCondaFile(name, localText(dir, name)) // rc init reports an invalid file
	for _, spec := range specs {
		if spec.name == "python" {
			return firstGroup(`^==(3\.\d+)`, spec.specifiers)
		}
	}
	return ""
}

// condaFile returns the project's environment.yml, even if the job does not get it, or "".
func (f sentFiles) condaFile() string {
	for _, name := range condaFiles {
		if f.has(name) || localpath.Exists(filepath.Join(f.dir, name)) {
			return name
		}
	}
	return ""
}

// checkCondaFile returns why rc init must not create the environment from a file, or nil.
func (py *pythonProject) checkCondaFile(name string, hasPipFiles bool) error {
	switch {
	case py.hasEnvironment() && !venv.IsConda(py.local.Environment):
		return errors.New("you work in a virtual environment")
	case hasPipFiles:
		return errors.New("the project's pip requirements need no conda on the host")
	case !py.has(name):
		return fmt.Errorf("it is ignored; to upload it, add the line !/%s to .rcignore", name)
	}
	text, err := py.read(name)
	if err != nil {
		return err
	}
	specs, _, err := readCondaFile(name, text)
	if err != nil {
		return fmt.Errorf("it is invalid: %w", err)
	}
	if len(specs) == 0 {
		return errors.New("it lists no conda packages")
	}
	if slices.ContainsFunc(specs, func(spec condaSpec) bool { return spec.hasBuild && slices.Contains(desktopPackages, spec.name) }) {
		return errors.New("it lists builds for macOS or Windows; conda env export --from-history writes a portable file")
	}
	return nil
}

// useCondaFile adds the commands that create the environment from a file.
func (py *pythonProject) useCondaFile(p *proposal, name string) {
	p.notes = append(p.notes, "Requires micromamba or conda in PATH on the host or in the image.")
	p.commands = []string{`rm -r "$RC_ENV"`, `$(command -v micromamba || echo conda) env create -y -p "$RC_ENV" -f ` + name}
	p.needs = append(p.needs, py.editablesInRepository()...)
	var editables []string // rc installs nothing in a conda environment
	for _, dir := range py.editablesInRepository() {
		relative, inside := localpath.Below(py.dir, dir)
		if inside && !py.has(path.Join(relative, pyprojectFile)) && !py.has(path.Join(relative, setupFile)) {
			continue // it is ignored, so the job could not install it
		}
		if !strings.HasPrefix(relative, ".") {
			relative = "./" + relative
		}
		editables = append(editables, textfmt.ShellWord(relative))
	}
	if editables != nil {
		p.commands = append(p.commands, "pip install"+eachAfter(" -e ", editables))
	}
}

// noteUnusedCondaFile says why the setup does not use a file. why is nil if a lock file takes precedence.
func (p *proposal) noteUnusedCondaFile(name string, why error) {
	if why == nil {
		why = errors.New("the project has another package manager or a lock file")
	}
	reason := strings.Join(strings.Fields(why.Error()), " ") // a line break would end the comment
	p.notes = append(p.notes, human.Wrap(name+" is not used, because "+reason+".", noteColumns)...)
}
