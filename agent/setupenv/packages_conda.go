package setupenv

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"rcd/internal/jobenv/packagelist"
)

// This file gives a setup that runs conda or mamba the versions of the submitter's conda packages.

// condaPins returns the variables that pin those versions, in addition to the user's own pins. A pin
// installs nothing. Each tool has its own variable and separator, and ignores the other's.
func (l localPackages) condaPins() (variables []string) {
	var specs []string
	for _, p := range l.withRole(packagelist.Conda) {
		if p.Name == "python" {
			specs = append(specs, "python="+p.Version) // any patch release
		} else {
			specs = append(specs, p.Pin())
		}
	}
	if specs == nil {
		return nil
	}
	for _, v := range []struct{ name, separator string }{{"CONDA_PINNED_PACKAGES", "&"}, {"MAMBA_PINNED_PACKAGES", ","}} {
		all := strings.Join(append([]string{os.Getenv(v.name)}, specs...), v.separator)
		variables = append(variables, v.name+"="+strings.TrimPrefix(all, v.separator))
	}
	return variables
}

// explainCondaConflict returns a message if the solver's report at the end of output names some of
// the pins, and otherwise "".
func (l localPackages) explainCondaConflict(output []byte) string {
	report := regexp.MustCompile(`(?s).*(?:Could not solve for environment specs|PackagesNotFound)(.*)`).FindSubmatch(output)
	if report == nil {
		return ""
	}
	named := slices.DeleteFunc(l.withRole(packagelist.Conda), func(p packagelist.Package) bool {
		return !regexp.MustCompile(`\s` + regexp.QuoteMeta(p.Name) + `[ =]+` + regexp.QuoteMeta(p.Version) + `\b`).Match(report[1])
	})
	if len(named) == 0 {
		return ""
	}
	return "the job cannot have your local " + someOf(pins(named)) + ", which the channels lack for this host or another requirement excludes\n" +
		"rc:   Add its channel to environment.yml, or request another version there."
}
