package setupenv

import (
	"context"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// This file chooses the Python of a new environment.

const versionFile = ".python-version"

// maxVersionFile is how many bytes of a versionFile are read, which leaves room for any comment.
const maxVersionFile = 1 << 20

// wantedVersion returns the version that the versionFile of a directory names, such as 3.12, or "". For pyenv,
// that file can also name an environment.
func wantedVersion(dir string) string {
	file, err := os.Open(filepath.Join(dir, versionFile))
	if err != nil { // most projects have none
		return ""
	}
	defer func() { _ = file.Close() }() // it was only read
	data, _ := io.ReadAll(io.LimitReader(file, maxVersionFile))
	// Package textfile would link x/text into the shim. A version is ASCII, so it is enough to
	// drop byte order marks and the zero bytes of UTF-16.
	text := strings.NewReplacer("\uFEFF", "", "\xff\xfe", "", "\xfe\xff", "", "\x00", "", "\r", "\n").Replace(string(data))
	return regexp.MustCompile(`(?m)^3\.\d+(\.\d+)?t?`).FindString(text)
}

// dependOnVersion makes the versionFile an input of a project's build, also if it is missing.
func (w *builder) dependOnVersion(p *project) {
	name := path.Join(w.startDir(), versionFile)
	if w.Project != "" && !slices.ContainsFunc(w.record.Inputs, func(in input) bool { return string(in.Path) == name }) {
		w.record.Inputs = append(w.record.Inputs, input{Path: []byte(name), Contents: p.copied[name].contents})
	}
}

// beginEmpty makes an environment with the Python that the project asks for, or else with that of the host.
func (w *builder) beginEmpty(env, project string) error {
	if version := w.preferredVersion(); version != "" {
		return w.beginPreferred(env, project, version)
	}
	onlyProject := w.Project != "" && !w.installs()
	shares := w.Image != "" || onlyProject
	wanted, differs := w.record.Version, false
	if wanted != "" {
		p, err := Describe(context.Background(), FindPython(os.Getenv("PATH")), w.Files)
		differs = err != nil || !strings.HasPrefix(wanted+".", p.Version+".")
	}
	switch {
	case shares, w.replacesEnvironment():
		differs = differs && shares
	case w.record.UV && callsUV(w.Text), differs && w.Project != "":
		return w.beginWithUV(env)
	}
	if differs {
		w.say("%s asks for Python %s, but the environment uses python3 from the host or image; to select the version, install with uv and without an image", versionFile, wanted)
	}
	_, err := w.makeEnvironment(env, project, shares)
	return err
}

// seedWithUV installs the same wheels as ensurepip into the environment in $0, but takes milliseconds
// instead of seconds.
const seedWithUV = `"$0/bin/python" -I -c 'import ensurepip, os, sys
wheels = getattr(ensurepip, "_WHEEL_PKG_DIR", None) or ensurepip.__path__[0] + "/_bundled"
names = ["pip==" + ensurepip.version()] + ["setuptools"] * (sys.version_info < (3, 12))
os.execvp("uv", ["uv", "pip", "install", "--no-config", "--no-index", "--find-links", str(wheels), "--python", sys.executable] + names)'`

// createWithUV runs uv venv with shell variable assignments and flags. It adds pip without an index if
// that Python can, and otherwise only for commands that do not use uv.
func (w *builder) createWithUV(env, assignments string, flags ...string) error {
	otherwise := ":"
	if !callsUV(w.Text) {
		otherwise = `uv pip install --quiet --python "$0" pip || :`
	}
	script := `cd "./$1" 2>&- || :; shift; ` + assignments + ` uv venv --quiet "$@" "$0"
		{ ` + seedWithUV + ` || "$0/bin/python" -I -m ensurepip --default-pip; } >/dev/null 2>&1 && echo "seed = true" >>"$0/pyvenv.cfg" || ` + otherwise
	return w.run("/bin/sh", append([]string{"-ec", script, env, w.startDir()}, flags...)...)
}

// beginWithUV lets uv find or download the Python.
func (w *builder) beginWithUV(env string) error {
	if err := w.provideUV(); err != nil {
		return err
	}
	err := w.createWithUV(env, "")
	// pyenv writes a patch release, which few hosts have, or 3.12.1/envs/NAME, which uv rejects.
	minor := regexp.MustCompile(`^(3\.\d+)\.\d+`).ReplaceAllString(w.record.Version, "$1")
	if err != nil && !isSignal(err) && minor != w.record.Version {
		w.say("warning: the exact Python in %s is not available; trying any Python %s", versionFile, minor)
		err = w.createWithUV(env, failFast, "--python", minor)
	}
	if err == nil || isSignal(err) {
		return err
	}
	return fmt.Errorf("uv found no Python for the project; ask an operator to install python%s, pass a mirror with --env UV_PYTHON_INSTALL_MIRROR=URL, or change %s",
		w.record.Version, versionFile)
}
