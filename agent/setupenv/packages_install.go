package setupenv

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rcd/internal/jobenv/packagelist"
)

// One uv command normally installs all local packages. If it fails, smaller commands find out which
// packages the host can install. uv's output is never used to choose packages, only to decide
// whether a failure is permanent or temporary.

// failureLines is how much of uv's output the log shows for a package that cannot be installed.
const failureLines = 15

// temporarySigns matches failures of the network, the disk or a process in the output of installers
// and compilers.
const temporarySigns = `(?i)failed to fetch|error sending request|could not be queried|HTTP (status|error)|network (is|timeout|conn)|` +
	`name resolution|name or service not known|could not resolve host|urlopen error|connection ?(refused|reset|error|broken|aborted)|` +
	`timed out|no space left|quota exceeded|input/output error|cannot allocate memory|\bkilled\b|\(signal: |` +
	`from versions: none` // pip's report of a failing index

func looksTemporary(output []byte) bool { return regexp.MustCompile(temporarySigns).Match(output) }

// uvError is a failed uv command.
type uvError struct {
	problem
	output []byte
	// hostWide means that other packages would probably fail in the same way.
	hostWide bool
}

func (e *uvError) Error() string { return e.reason }

// classify treats a failure as temporary unless it recognizes it as final.
func classify(output []byte) *uvError {
	has := func(text string) bool { return bytes.Contains(output, []byte(text)) }
	e := &uvError{output: output}
	switch {
	case has("client error (4"), has("could not be queried"):
		e.problem = problem{"refused by the package index", true}
	case looksTemporary(output):
		e.problem, e.hostWide = problem{"the host had a network, disk or memory error", true}, true
	case has("Failed to build"), has("build backend"), has("Build backend"), has("Failed to download and build"):
		e.reason = "failed to build"
	case has("No solution found"):
		e.reason = "unavailable for this host"
	case has("Distribution not found"), has("does not appear to be a Python project"):
		e.reason = "its project files were not uploaded"
	default:
		e.problem = problem{"uv failed", true}
	}
	return e
}

// installer installs the local packages in a build.
type installer struct {
	builder
	env     string
	workDir string // where setup runs its installer, so that the same uv settings apply
	log     io.Writer
	failed  map[string]problem
}

func (w *builder) newInstaller(env string) *installer {
	in := &installer{builder: *w, env: env, log: &quoted{to: w.stderr}, failed: map[string]problem{}}
	// provideUV sets record.UV, which passes pip's index settings to uv in all later commands. A
	// throwaway record keeps that from affecting the setup.
	in.record, in.output = &built{}, in.log
	var err error
	if in.workDir, err = filepath.EvalSymlinks(filepath.Join(in.dir, projectDir, in.startDir())); err != nil {
		in.workDir = filepath.Join(in.dir, projectDir) // the directory does not exist until the setup creates it
	}
	return in
}

// installLocal returns an error only if the build must stop, as after a signal.
func (w *builder) installLocal(env string) (localOutcome, error) {
	skip := func(reason string, temporary bool) (localOutcome, error) {
		return localOutcome{skipped: &problem{reason, temporary}}, nil
	}
	switch {
	case w.local.invalid != nil:
		return skip(fmt.Sprintf("their list is invalid: %v", w.local.invalid), false)
	case !w.local.list.Installs():
		return localOutcome{}, nil
	case !exists(filepath.Join(env, "bin", "python")):
		return skip("the host has no Python", false)
	}
	in := w.newInstaller(env)
	if err := in.provideUV(); isSignal(err) {
		return localOutcome{}, err
	} else if in.indexLacksUV {
		return skip("neither the host nor its package index has uv", false)
	} else if err != nil {
		return skip("the host could not install uv", true)
	}
	err := in.install()
	if e, ok := errors.AsType[*uvError](err); ok {
		return localOutcome{skipped: &e.problem}, nil
	}
	return localOutcome{failed: in.failed}, err
}

// toInstall returns the local packages with some roles, except those that installTorch has installed,
// which the setup may pin to another version.
func (in *installer) toInstall(roles ...packagelist.Role) packagelist.List {
	return slices.DeleteFunc(in.local.withRole(roles...), func(p packagelist.Package) bool {
		return in.replaced != nil && slices.Contains(torchPackages, p.Name)
	})
}

func (in *installer) install() error {
	published := in.toInstall(packagelist.TopLevel, packagelist.Dependency)
	constraints, err := in.writeList("constraints", pins(published))
	if err != nil {
		return err
	}
	args := append([]string{"--constraint", constraints}, pins(in.toInstall(packagelist.TopLevel))...)
	for _, p := range in.local.withRole(packagelist.Editable) {
		args = append(args, "--editable", in.urlOf(p))
	}
	if len(in.toInstall(packagelist.TopLevel, packagelist.Editable)) == 0 {
		return nil
	}
	in.say("installing your local packages")
	if err := in.pipInstall(in.log, nil, args...); !isUVError(err) {
		return err
	}
	in.say("installing the local packages separately, to keep those that work on this host")
	if err := in.installWheels(published); err != nil {
		return err
	}
	if err := in.installTopLevel(); err != nil {
		return err
	}
	return in.installEditables()
}

// installEditables installs each project, if necessary without its dependencies.
func (in *installer) installEditables() error {
	lacksDependencies := false
	for _, p := range in.local.withRole(packagelist.Editable) {
		e := "--editable=" + in.urlOf(p)
		const unisolated = "--no-build-isolation" // for a setup.py that imports torch
		if err := in.installOne(p, []string{e}, []string{e, "--no-deps"}, []string{e, unisolated}, []string{e, unisolated, "--no-deps"}); err != nil {
			return err
		}
		_, failed := in.failed[p.Name]
		lacksDependencies = lacksDependencies || failed
	}
	if !lacksDependencies {
		return nil
	}
	return in.buildDependencies()
}

// buildDependencies installs the missing dependencies that have no wheel. Some may be meant for
// another platform, so it ignores a package's failure unless the cause is host-wide.
func (in *installer) buildDependencies() error {
	installed := installedIn(in.env)
	for _, p := range in.local.withRole(packagelist.Dependency) {
		if _, present := installed[p.Name]; present {
			continue
		}
		err := in.pipInstall(io.Discard, nil, p.Pin(), "--no-deps")
		if e, failed := errors.AsType[*uvError](err); err != nil && (!failed || e.hostWide) {
			return err
		}
	}
	return nil
}

// installWheels installs the local version of every package that has a wheel for this host, without
// resolving dependencies. A package that fails therefore does not take its dependencies with it.
// Later commands need no constraints for these, because uv prefers installed versions.
func (in *installer) installWheels(packages packagelist.List) error {
	if len(packages) == 0 {
		return nil
	}
	err := in.pipInstall(io.Discard, nil, append(pins(packages), "--no-deps", "--only-binary", ":all:")...)
	e, failed := errors.AsType[*uvError](err)
	switch {
	case !failed:
		return err
	case e.hostWide:
		return err // each further command would wait for the same timeout
	case len(packages) == 1:
		in.failed[packages[0].Name] = e.problem
		return nil
	}
	return inHalves(packages, in.installWheels)
}

// installTopLevel installs the top-level packages with their dependencies: first all that have a
// wheel, and then the rest. The rest are installed one at a time, so that a slow source build that
// fails is not repeated.
func (in *installer) installTopLevel() error {
	var wheels, others packagelist.List
	for _, p := range in.toInstall(packagelist.TopLevel) {
		if _, failed := in.failed[p.Name]; failed {
			others = append(others, p)
		} else {
			wheels = append(wheels, p)
		}
	}
	err := in.installWithDependencies(wheels)
	for i := 0; i < len(others) && err == nil; i++ {
		err = in.installWithDependencies(others[i : i+1])
	}
	return err
}

func (in *installer) installWithDependencies(packages packagelist.List) error {
	switch len(packages) {
	case 0:
		return nil
	case 1:
		return in.installOne(packages[0], []string{packages[0].Pin()})
	}
	if err := in.pipInstall(io.Discard, in.local.withRole(packagelist.Editable), pins(packages)...); !isUVError(err) {
		return err
	}
	return inHalves(packages, in.installWithDependencies)
}

// installOne runs uv pip install with each argument list until one succeeds. If all fail, it
// uninstalls the package, because any installed copy lacks its dependencies or is from an earlier build.
func (in *installer) installOne(p packagelist.Package, attempts ...[]string) error {
	others := slices.DeleteFunc(in.local.withRole(packagelist.Editable), func(e packagelist.Package) bool { return e.Name == p.Name })
	in.say("  installing %s", p.Pin())
	var first *uvError
	for _, args := range attempts {
		err := in.pipInstall(io.Discard, others, args...)
		e, failed := errors.AsType[*uvError](err)
		if !failed {
			return err
		}
		first = cmp.Or(first, e)
		in.failed[p.Name] = problem{first.reason, e.temporary || in.failed[p.Name].temporary}
		if e.hostWide && p.Role == packagelist.Editable {
			break // success with --no-deps would hide the failure
		}
	}
	lines := slices.Collect(strings.Lines(string(first.output)))
	in.say("cannot install %s:", p.Name)
	_, _ = io.WriteString(in.log, strings.Join(lines[max(len(lines)-failureLines, 0):], ""))
	if err := in.uvPip(io.Discard, "uninstall", p.Name); !isUVError(err) {
		return err
	}
	return nil
}

// pipInstall runs uv pip install. It prevents uv from looking up an editable project in a package
// index, where the same name may belong to someone else's package:
//
//   - An override with an impossible marker drops all requirements on the projects in omit.
//   - A build constraint resolves build requirements on an editable project to its directory.
func (in *installer) pipInstall(log io.Writer, omit packagelist.List, args ...string) error {
	var never, directories []string
	for _, p := range omit {
		never = append(never, p.Name+` ; sys_platform == "never"`)
	}
	for _, p := range in.local.withRole(packagelist.Editable) {
		directories = append(directories, p.Name+" @ "+in.urlOf(p))
	}
	// Without these, a package that requires a version that the host lacks would get another.
	editables := in.local.withRole(packagelist.Editable)
	missing := slices.DeleteFunc(in.local.unmet(installedIn(in.env)), func(p packagelist.Package) bool { return editables.Has(p.Name) })
	for option, lines := range map[string][]string{"override": never, "build-constraint": directories, "constraint": pins(missing)} {
		if lines == nil {
			continue
		}
		file, err := in.writeList(option, lines)
		if err != nil {
			return err
		}
		args = append(args, "--"+option, file)
	}
	if HasCommands(in.Text) && !callsUV(in.Text) {
		// A setup written for pip may edit installed files. If they were links, that would also
		// change uv's cache.
		args = append(args, "--link-mode", "copy")
	}
	return in.uvPip(log, "install", args...)
}

// uvPip returns a *uvError if uv exits with an error.
func (in *installer) uvPip(log io.Writer, verb string, args ...string) error {
	script := `cd "$0"; export UV_NO_WRAP=1 NO_COLOR=1; `
	for _, p := range in.local.withRole(packagelist.Editable) {
		if p.Version != "" { // setuptools-scm needs this, because the build may have no .git
			script += "export SETUPTOOLS_SCM_PRETEND_VERSION_FOR_" + strings.ToUpper(strings.ReplaceAll(p.Name, "-", "_")) + "=" + p.Version + "; "
		}
	}
	for _, assignment := range literalAssignments(in.Text) {
		script += "export " + assignment + "; "
	}
	output := &tail{}
	in.output = io.MultiWriter(output, log)
	words := []string{"-ec", script + `exec uv pip "$@"`, in.workDir, verb, "--python", filepath.Join(in.env, "bin", "python")}
	err := in.run("/bin/sh", append(words, args...)...)
	if errors.As(err, new(*failure)) && !isSignal(err) {
		return classify(output.data)
	}
	return err
}

// literalAssignments returns the variables that a setup sets to constants, such as CMAKE_ARGS=-DCUDA=on.
// Builds of local packages need them, because the setup keeps whatever is already installed.
func literalAssignments(text string) (all []string) {
	word := regexp.MustCompile(`#.*|(?:"[^"]*"|'[^']*'|[^\s;&|"'])+`)
	literal := regexp.MustCompile(`^[A-Z][A-Z0-9_]*=("[^"$\\\x60]*"|'[^']*'|[\w./:,+@-][\w./:,+=@-]*)$`)
	for _, w := range word.FindAllString(text, -1) {
		if literal.MatchString(w) && !strings.HasPrefix(w, "PATH=") {
			all = append(all, w)
		}
	}
	return all
}

// writeList writes a requirements file outside the project. It returns a relative path, because uv
// splits paths at spaces.
func (in *installer) writeList(name string, lines []string) (string, error) {
	file := filepath.Join(in.dir, name+".txt")
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		return "", err
	}
	return filepath.Rel(in.workDir, file)
}

func (in *installer) urlOf(editable packagelist.Package) string {
	return (&url.URL{Scheme: "file", Path: filepath.Join(in.dir, projectDir, editable.Path)}).String()
}

func isUVError(err error) bool { return errors.As(err, new(*uvError)) }

func pins(packages packagelist.List) (all []string) {
	for _, p := range packages {
		all = append(all, p.Pin())
	}
	return all
}

func inHalves(packages packagelist.List, install func(packagelist.List) error) error {
	if err := install(packages[:len(packages)/2]); err != nil {
		return err
	}
	return install(packages[len(packages)/2:])
}

// quoted prefixes each line with "rc:". The build recovers from errors in this output, so readers
// should not take them for errors of the setup or the job.
type quoted struct {
	to      io.Writer
	midLine bool
}

func (q *quoted) Write(p []byte) (int, error) {
	var text []byte
	for line := range bytes.Lines(p) {
		if !q.midLine {
			text = append(text, "rc:   "...)
		}
		text = append(text, line...)
		q.midLine = !bytes.HasSuffix(line, []byte("\n"))
	}
	_, err := q.to.Write(text)
	return len(p), err
}
