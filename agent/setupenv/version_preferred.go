package setupenv

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// A setup line such as "# python: 3.12" records the submitter's Python version. rc init infers it,
// so a host that cannot obtain that version falls back to its own instead of failing the job.

// preferredVersion returns the version in that line, or "" if something else selects the Python.
func (j *job) preferredVersion() string {
	m := regexp.MustCompile(`(?m)^#\s*python: *["']?(3\.\d+(?:\.\d+)?t?)`).FindStringSubmatch(j.Text)
	if m == nil {
		return ""
	}
	usesOtherPython := j.Image != "" || !j.installs() || j.replacesEnvironment()
	overridden := os.Getenv("UV_PYTHON") != "" || wantedVersion(filepath.Join(j.Files, j.startDir())) != ""
	if usesOtherPython || overridden {
		return ""
	}
	return m[1]
}

// replacesEnvironment reports whether the commands create their own environment, as for conda and pixi.
func (p Plan) replacesEnvironment() bool { return strings.Contains(p.Text, `rm -r "$RC_ENV"`) }

// beginPreferred creates an environment with a Python version if possible, and otherwise with the host's.
func (w *builder) beginPreferred(env, project, version string) error {
	hasUV := w.record.UV
	if !hasUV {
		host, err := Describe(context.Background(), FindPython(os.Getenv("PATH")), project)
		if err == nil && host.Version == version {
			_, err = w.makeEnvironment(env, project, false)
			return err
		}
	}
	if err := w.provideUV(); isSignal(err) {
		return err
	} else if err != nil {
		w.record.UV = false
	} else if err = w.createWithUV(env, failFast, "--python", version); err == nil || isSignal(err) {
		return err
	}
	w.record.Fallback = true
	w.warnOfFallback()
	if err := os.RemoveAll(env); err != nil {
		return err
	}
	if !hasUV {
		_, err := w.makeEnvironment(env, project, false)
		return err
	}
	// --no-config ignores a versionFile in a parent directory, but still respects requires-python.
	err := w.createWithUV(env, "", "--no-config", "--no-python-downloads")
	if err == nil || isSignal(err) {
		return err
	}
	return fmt.Errorf("no installed Python satisfies the project; ask an operator to install python%s, or pass a mirror with --env UV_PYTHON_INSTALL_MIRROR=URL", version)
}

// failFast keeps uv from retrying for minutes behind a firewall that drops packets.
const failFast = `UV_HTTP_RETRIES=${UV_HTTP_RETRIES:-0} UV_HTTP_CONNECT_TIMEOUT=${UV_HTTP_CONNECT_TIMEOUT:-5}`

// warnOfFallback tells a job, once, that its environment lacks the preferred version.
func (j *job) warnOfFallback() {
	if j.warnedOfFallback {
		return
	}
	j.warnedOfFallback = true
	j.say("warning: using the host's Python, because Python %s is not installed and could not be downloaded; ask an operator to install python%[1]s, or retry with --rebuild", j.preferredVersion())
}
