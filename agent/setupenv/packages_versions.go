package setupenv

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"rcd/internal/jobenv/packagelist"
)

// One rule applies to every installer: a package that both the submitter and the job have is at the
// submitter's version, or the build fails. This file checks that, and explains the failures.

// checkVersions returns a failure if the job's versions differ from the submitter's. Differences that
// the setup has asked for become a notice in the build's record instead.
func (w *builder) checkVersions(env string, installed map[string]distribution) error {
	python, accepted := w.otherPython(env), packagelist.AcceptedVersions(w.Text)
	own := w.local.withRole(packagelist.Own)
	var allowed, byPython, bySetup, accept []string
	var bypassed packagelist.List
	lines := w.local.withRole(packagelist.Kept, packagelist.Checked)
	for _, p := range own {
		if !w.local.withRole(packagelist.Checked).Has(p.Name) { // the job has not asked for local versions
			p.Exempt, p.Fixed = true, true
			lines = append(lines, p)
		}
	}
	for _, p := range lines {
		has, local := installed[p.Name], p
		if at := slices.IndexFunc(own, func(o packagelist.Package) bool { return o.Name == p.Name }); at >= 0 {
			local = own[at]
		}
		isKept := p.Role == packagelist.Kept
		switch {
		case !has.isOtherRelease(local) && !has.isOtherCommit(local):
			continue
		case isKept && (own.Has(p.Name) || has.matches(p)): // see checkInstalled; a constraint allows any build
			continue
		case isKept && (p.Name == "packaging" || p.Name == "setuptools") && !w.replacesEnvironment():
			continue // a new virtual environment can have these before any constraint applies
		}
		text := fmt.Sprintf("%s (the job has %s)", p.Pin(), has.version)
		if has.isOtherCommit(local) {
			text = fmt.Sprintf("%s at commit %.12s (the job has %.12s)", p.Name, local.Commit, has.commit)
		}
		mayBePython := python != "" && !p.Fixed
		isRequested := (p.Exempt && !mayBePython) || (isKept && has.origin == direct)
		switch {
		case slices.Contains(accepted, packagelist.Package{Name: p.Name, Version: has.version}):
			continue
		case slices.Contains(accepted, packagelist.Package{Name: p.Name}), isRequested:
			allowed = append(allowed, text)
			continue
		case mayBePython:
			byPython = append(byPython, text)
		default:
			bySetup = append(bySetup, text)
			if isKept {
				bypassed = append(bypassed, p)
			}
		}
		accept = append(accept, p.Name+"=="+has.version)
	}
	if accept == nil {
		if allowed != nil {
			w.record.Local.Notices = append(w.record.Local.Notices, "setup replaces your local "+someOf(allowed))
		}
		return nil
	}
	var causes, steps []string
	if byPython != nil {
		cause, step := w.blamePython(python)
		causes, steps = append(causes, packagelist.NotLocalVersion+someOf(byPython)+", because "+cause), append(steps, step)
	}
	if bySetup != nil {
		causes, steps = append(causes, packagelist.NotLocalVersion+someOf(bySetup)+", because setup installs another version"), append(steps, w.keepStep(bypassed))
	}
	steps = slices.Insert(steps, 0, "To accept the job's versions, add this line to setup: "+acceptLine(accept))
	return &failure{exitWrongPackage, strings.Join(causes, "\nrc: ") + "\nrc:   " + strings.Join(steps, "\nrc:   ")}
}

func acceptLine(words []string) string {
	return packagelist.AcceptVersionPrefix + " " + strings.Join(words, " ")
}

// keepStep says how a setup can install the local versions. bypassed are the constraints that it has ignored.
func (w *builder) keepStep(bypassed packagelist.List) string {
	switch {
	case bypassed == nil:
		return "To have the same versions on both sides, put yours in the lock file or requirements, or install the job's locally."
	case w.replacesEnvironment(): // locally, pip has replaced conda's packages
		return "To get yours, add this line at the end of setup: pip install " + strings.Join(pins(bypassed), " ")
	}
	return `If setup sets PIP_CONSTRAINT or UV_CONSTRAINT, keep rc's value: PIP_CONSTRAINT="$PIP_CONSTRAINT FILE"`
}

// localPython returns the submitter's minor Python version, or "".
func (l localPackages) localPython() string {
	for _, p := range l.withRole(packagelist.Runtime) {
		return p.Version
	}
	return ""
}

// otherPython returns the environment's minor Python version if it is known to differ from the
// submitter's, and otherwise "".
func (w *builder) otherPython(env string) string {
	for _, site := range sitePackages(env) {
		lib, _ := filepath.EvalSymlinks(filepath.Dir(site)) // conda links python3.1 to python3.12
		version := regexp.MustCompile(`3\.\d+`).FindString(filepath.Base(lib))
		if local := w.local.localPython(); local != "" && version != local {
			return version
		}
	}
	return ""
}

// blamePython returns why the job has another Python than the submitter, and how to change that.
func (w *builder) blamePython(python string) (cause, step string) {
	local := w.local.localPython()
	if w.record.Fallback && strings.HasPrefix(w.preferredVersion()+".", local+".") {
		return packagelist.LacksPython + local + " and uses " + python,
			"To get yours, use a host with the label python" + local + ", or ask an operator to install that Python."
	}
	return "it has Python " + python + " instead of your " + local,
		"To get yours, select Python " + local + " in .python-version, in your conda file, or with this line in setup: # python: " + local
}

// unavailableMessage explains the constraints that an installer has reported as a conflict. It covers
// both private and public packages, because installers do not record the index.
func (w *builder) unavailableMessage(env string, reported, constraints packagelist.List, outcome localOutcome) string {
	python := w.otherPython(env)
	minor, _ := strconv.Atoi(strings.TrimPrefix(python, "3.")) // 0 with the submitter's Python
	var names []string
	for _, p := range constraints { // the installer stops at the first conflict
		_, failed := outcome.failed[p.Name]
		isTooNew := minor != 0 && p.MinPython > minor
		if (reported.Has(p.Name) || failed || isTooNew) && !w.local.own(w.Text).Has(p.Name) {
			names = append(names, p.Name)
		}
	}
	cause, step := "this host cannot install it or another requirement excludes it", ""
	if python != "" {
		cause, step = w.blamePython(python)
		step = "\nrc:   " + step
	}
	return packagelist.NotLocalVersion + someOf(pins(reported)) + ", because " + cause +
		"\nrc:   To accept other versions of public packages, if your requirements allow them, add this line to setup: " + acceptLine(names) +
		step + "\nrc:   For a private package, give its index or source in setup."
}
