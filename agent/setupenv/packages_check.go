package setupenv

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"rcd/internal/jobenv/packagelist"
)

// This file keeps a setup from giving the job other packages than the submitter's. Constraints
// steer the installers, and a check afterward catches those that ignored them.

const (
	// exitWrongPackage is the exit code of a build that fails checkInstalled. It matches pip's.
	exitWrongPackage = 1
	constraintsFile  = "local-versions.txt"
	constraintsHook  = "rc_constraints.pth"
)

// unconstrainBuilds is the text of constraintsHook. Before version 26.2, pip also applies
// PIP_CONSTRAINT to the requirements of an isolated build, which may need an older NumPy or Cython
// than the job. It installs them with another pip, whose --prefix has this name.
const unconstrainBuilds = `import os, sys; "/pip-build-env-" in " ".join(getattr(sys, "argv", ())) and ` +
	`os.environ.update(PIP_CONSTRAINT=os.environ.get("PIP_CONSTRAINT", "").replace(%s, ""))` + "\n"

// extendUVOption is a shell function for a setup that passes -c to uv, which then ignores UV_CONSTRAINT.
const extendUVOption = `if command -v uv >/dev/null; then rc_constraints=${UV_CONSTRAINT##* }; uv() {
	if [ "${1-} ${2-}" = "pip install" ]; then
		case " $*" in *" -c"* | *" --constraint"*) set -- "$@" --constraint "$rc_constraints" ;; esac
	fi
	command uv "$@"
}; fi; `

// unmet returns the Kept versions that an environment lacks. A copy from a path, URL or repository
// was requested explicitly, so it counts whatever its version is.
func (l localPackages) unmet(installed map[string]distribution) packagelist.List {
	return slices.DeleteFunc(l.withRole(packagelist.Kept), func(p packagelist.Package) bool {
		has, present := installed[p.Name]
		return present && (has.origin == direct || has.matches(p))
	})
}

// constraints returns the versions that the setup must not deviate from: those that the host has
// not installed itself, and those that the setup would upgrade.
func (l localPackages) constraints(env string) packagelist.List {
	if !l.list.Installs() {
		return l.withRole(packagelist.Kept) // including those that a clone already has
	}
	installed := installedIn(env)
	unmet := l.unmet(installed)
	return slices.DeleteFunc(l.withRole(packagelist.Kept), func(p packagelist.Package) bool {
		return !unmet.Has(p.Name) && (!p.Always || installed[p.Name].origin == direct)
	})
}

// runSetup runs the commands with constraints for pip and uv, in addition to the user's own.
func (w *builder) runSetup(env string, constraints packagelist.List) error {
	commands := `eval "unset ` + scriptEnv + `; $` + scriptEnv + `"`
	if len(constraints) > 0 && callsUV(w.Text) && regexp.MustCompile(`\s(-c|--constraint)`).MatchString(w.Text) {
		commands = extendUVOption + commands
	}
	script := exec.Command("/bin/sh", "-ec", commands, "setup")
	variables := append(w.local.condaPins(), scriptEnv+"="+w.Text)
	if len(constraints) == 0 {
		return w.runCommand(script, variables...)
	}
	file := filepath.Join(w.dir, constraintsFile)
	if err := os.WriteFile(file, []byte(strings.Join(pins(constraints), "\n")+"\n"), 0o600); err != nil {
		return err
	}
	if strings.Contains(file, " ") { // both variables are split at spaces
		file = (&url.URL{Scheme: "file", Path: file}).String()
	}
	for _, dir := range sitePackages(env) {
		hook := filepath.Join(dir, constraintsHook)
		if err := os.WriteFile(hook, fmt.Appendf(nil, unconstrainBuilds, strconv.QuoteToASCII(file)), 0o644); err != nil {
			return err
		}
		defer func() { _ = os.Remove(hook) }() // without the constraints, it has no effect
	}
	return w.runCommand(script, append(variables,
		"PIP_CONSTRAINT="+strings.TrimSpace(pipSettings()["constraint"]+" "+file),
		"UV_CONSTRAINT="+strings.TrimSpace(os.Getenv("UV_CONSTRAINT")+" "+file))...)
}

// checkInstalled returns a failure if the job would get a published package in place of the
// submitter's own copy, or a version that violates the constraints.
func (w *builder) checkInstalled(installed map[string]distribution, constraints packagelist.List) error {
	own := w.local.own(w.Text)
	var published []string
	for _, p := range own {
		has, present := installed[p.Name]
		switch {
		case has.isOtherCommit(p) && !has.pinned:
			published = append(published, fmt.Sprintf("%s%s, but commit %.12s instead of %.12s\n"+
				"rc:   Name the commit that you want in setup, or reinstall the package locally.", packagelist.NotOwnCopy, p.Name, has.commit, p.Commit))
		case !present:
		case (p.FromDirectory || p.Role == packagelist.Editable) && !has.fromDirectory && has.origin != unrecorded &&
			(has.origin == direct || packagelist.IsPrivateBuild(has.version)):
			published = append(published, fmt.Sprintf("%s%s, but one from a URL, archive or index, which lacks any changes in your directory\n"+
				"rc:   Install it from that directory in setup, and remove the other source.\n"+
				"rc:   If both have the same code, add this line to setup instead: %s %[2]s", packagelist.NotOwnCopy, p.Name, packagelist.AcceptPrefix))
		case has.origin == direct || packagelist.IsPrivateBuild(has.version):
		case has.origin == unrecorded && !constraints.Has(p.Name): // rc found no request by name
		default:
			published = append(published, ownCopyMessage(p.Name, "installed the published "+p.Name+" "+has.version))
		}
	}
	if published != nil {
		return &failure{exitWrongPackage, strings.Join(published, "\nrc: ")}
	}
	var different, wanted []string
	for _, p := range w.local.unmet(installed) {
		has, present := installed[p.Name]
		// A new virtual environment can have these before any constraint applies.
		isSeeded := (p.Name == "packaging" || p.Name == "setuptools") && !w.replacesEnvironment()
		if present && constraints.Has(p.Name) && !own.Has(p.Name) && !isSeeded {
			different = append(different, fmt.Sprintf("%s (it got %s)", p.Pin(), has.version))
			wanted = append(wanted, p.Pin())
		}
	}
	if different != nil && w.replacesEnvironment() { // locally, pip has replaced conda's packages
		return &failure{exitWrongPackage, packagelist.NotLocalVersion + someOf(different) + ", because conda ignores pip's versions\n" +
			"rc:   Add this line at the end of setup:\nrc:   pip install " + strings.Join(wanted, " ")}
	}
	if different != nil {
		return &failure{exitWrongPackage, packagelist.NotLocalVersion + someOf(different) + ", because setup bypassed rc's constraints\n" +
			`rc:   If it sets PIP_CONSTRAINT or UV_CONSTRAINT, keep rc's value: PIP_CONSTRAINT="$PIP_CONSTRAINT FILE"` + "\n" +
			"rc:   To use another version of a public package, pin it in setup or its requirements."}
	}
	return nil
}

// explainConflict adds a message to the failure of a setup, if the installer's report at the end of
// output names some of the constraints.
func (w *builder) explainConflict(err error, constraints packagelist.List, output []byte) error {
	f, failed := errors.AsType[*failure](err)
	if message := w.local.explainCondaConflict(output); failed && !isSignal(err) && message != "" {
		return &failure{f.Code, message}
	}
	// Earlier lines also name the packages that were installed. uv wraps its report.
	report := regexp.MustCompile(`(?s).*(?:No solution found|The conflict is caused by|Could not find a version)(.*)`).FindSubmatch(output)
	if !failed || isSignal(err) || report == nil {
		return err
	}
	words := strings.FieldsFunc(string(report[1]), func(r rune) bool { return strings.ContainsRune(" \t\r\n,()", r) })
	var messages, versions []string
	for _, p := range constraints {
		switch {
		case !slices.ContainsFunc(words, func(word string) bool { return strings.TrimSuffix(word, ".") == p.Pin() }):
		case w.local.own(w.Text).Has(p.Name):
			messages = append(messages, ownCopyMessage(p.Name, "requests that name from a package index"))
		default:
			versions = append(versions, p.Pin())
		}
	}
	if versions != nil {
		messages = append(messages, versionMessage(versions))
	}
	return &failure{f.Code, strings.Join(messages, "\nrc: ")}
}

func ownCopyMessage(name, instead string) string {
	return fmt.Sprintf("%s%s, but %s\n"+
		"rc:   Install your copy in setup, from its path, URL, repository or private index.\n"+
		"rc:   If the published package is the same software, add this line to setup instead: %s %[2]s",
		packagelist.NotOwnCopy, name, instead, packagelist.AcceptPrefix)
}

// versionMessage explains unavailable versions. It covers both private and public packages, because
// installers do not record the index.
func versionMessage(versions []string) string {
	return packagelist.NotLocalVersion + someOf(versions) + ", which this host cannot install or another requirement excludes\n" +
		"rc:   For a private package, give its index or source in setup.\n" +
		"rc:   For a public package, pin another version in setup or its requirements."
}
