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
// submitter's own copy, or a package without the submitter's edits.
func (w *builder) checkInstalled(env string, installed map[string]distribution, constraints packagelist.List) error {
	own := w.local.own(w.Text)
	published := w.local.missingEdits(env, installed)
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
	return nil
}

// missingEdits returns a message for each installed package that lacks an Edited file.
func (l localPackages) missingEdits(env string, installed map[string]distribution) (messages []string) {
	var reported packagelist.List
	for _, p := range l.withRole(packagelist.Edited) {
		hasEdit := func(site string) bool {
			text, err := os.ReadFile(filepath.Join(site, p.Path))
			return err == nil && sumOf(text) == p.Sum
		}
		if _, present := installed[p.Name]; !present || reported.Has(p.Name) || slices.ContainsFunc(sitePackages(env), hasEdit) {
			continue
		}
		reported = append(reported, p)
		messages = append(messages, fmt.Sprintf("%s%s, so the job's %q would differ from yours\n"+
			"rc:   Make the same edit in setup, or accept the unedited package with this line in setup: %s %[2]s",
			packagelist.NotEdited, p.Name, p.Path, packagelist.AcceptPrefix))
	}
	return messages
}

// explainConflict adds a message to the failure of a setup, if the installer's report at the end of
// output names some of the constraints.
func (w *builder) explainConflict(err error, env string, constraints packagelist.List, outcome localOutcome, output []byte) error {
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
	var messages []string
	var versions packagelist.List
	for _, p := range constraints {
		switch {
		case !slices.ContainsFunc(words, func(word string) bool { return strings.TrimSuffix(word, ".") == p.Pin() }):
		case w.local.own(w.Text).Has(p.Name):
			messages = append(messages, ownCopyMessage(p.Name, "requests that name from a package index"))
		default:
			versions = append(versions, p)
		}
	}
	if versions != nil {
		messages = append(messages, w.unavailableMessage(env, versions, constraints, outcome))
	}
	return &failure{f.Code, strings.Join(messages, "\nrc: ")}
}

func ownCopyMessage(name, instead string) string {
	return fmt.Sprintf("%s%s, but %s\n"+
		"rc:   Install your copy in setup, from its path, URL, repository or private index.\n"+
		"rc:   If the published package is the same software, add this line to setup instead: %s %[2]s",
		packagelist.NotOwnCopy, name, instead, packagelist.AcceptPrefix)
}
