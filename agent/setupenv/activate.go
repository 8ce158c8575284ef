package setupenv

import (
	"cmp"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/internal/jobenv/hostenv"
	"rcd/internal/jobenv/torchalloc"
)

// activationScripts match the files of an environment that conda activate runs.
const activationScripts = "etc/conda/activate.d/*.sh"

// activation returns the variables with which programs use the environment in a directory, and the tools of a build.
func activation(dir, build string) map[string]string {
	path := cmp.Or(os.Getenv("PATH"), "/usr/local/bin:/usr/bin:/bin")
	if tools := filepath.Join(build, toolsDir); exists(tools) {
		path = tools + ":" + path
	}
	env := map[string]string{hostenv.SetupEnv: dir, "UV_PROJECT_ENVIRONMENT": dir, "PATH": filepath.Join(dir, "bin") + ":" + path}
	if exists(filepath.Join(dir, "pyvenv.cfg")) {
		env["VIRTUAL_ENV"] = dir
	}
	if exists(filepath.Join(dir, "conda-meta")) {
		env["CONDA_PREFIX"] = dir
	}
	return env
}

// condaVariables returns those that the packages and the environment.yml of an environment declare.
func condaVariables(dir string) map[string]string {
	env := map[string]string{}
	files, _ := filepath.Glob(filepath.Join(dir, "etc/conda/env_vars.d/*.json")) // the pattern is valid
	for _, file := range files {
		data, _ := os.ReadFile(file)
		_ = json.Unmarshal(data, &env) // conda has accepted it
	}
	data, _ := os.ReadFile(filepath.Join(dir, "conda-meta/state"))
	var state struct {
		Variables map[string]json.RawMessage `json:"env_vars"`
	}
	_ = json.Unmarshal(data, &state) // other environments have no such file
	for name, raw := range state.Variables {
		value := string(raw)
		_ = json.Unmarshal(raw, &value) // a number stays as it is
		env[name] = value
	}
	return env
}

// seenFiles returns the path at which the job's program sees its directory.
func (j *job) seenFiles() string { return cmp.Or(os.Getenv(hostenv.MirrorEnv), j.Files) }

// activate gives this process the variables of the environment, and lets its scripts run before the command.
func (j *job) activate() error {
	build := filepath.Join(j.Store, j.use.Environment)
	dir := filepath.Join(build, envDir)
	env := condaVariables(dir)
	if j.use.Clone == "" {
		env["UV_NO_SYNC"] = "1" // it could not write
	} else {
		dir = j.cloneDir()
		if unix.Access(os.Getenv("HOME"), unix.W_OK) != nil {
			env["UV_CACHE_DIR"] = filepath.Join(dir, ".cache")
		}
		if exists(j.use.Venv) {
			dir = j.use.Venv
		}
		env["UV_LINK_MODE"] = "copy" // a writable link to its cache would reach other jobs
	}
	if j.use.UV {
		for _, pair := range j.indexVariables(false) {
			name, value, _ := strings.Cut(pair, "=")
			env[name] = value
		}
	}
	maps.DeleteFunc(env, func(name, _ string) bool { _, own := os.LookupEnv(name); return own })
	maps.Copy(env, activation(dir, build))
	if moved := os.Getenv(torchalloc.MovedEnv); torchalloc.MovedName(moved) != "" {
		if version := installedIn(dir)["torch"].version; version != "" {
			env[torchalloc.MovedName(moved)] = torchalloc.MovedValue(moved, os.Getenv(torchalloc.Env), version)
		}
	}
	env[hostenv.FilesEnv] = j.seenFiles()
	for name, value := range env {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	if scripts, _ := filepath.Glob(filepath.Join(dir, activationScripts)); scripts != nil { // the pattern is valid
		bash, _ := exec.LookPath("bash")
		const run = `activate() { for rc_script in "$RC_ENV"/` + activationScripts + `; do . "$rc_script"; done; }; activate >&2 </dev/null; exec "$@"`
		if _, err := exec.LookPath(j.command[0]); err != nil {
			j.command[0] = cmp.Or(j.Fallback, j.command[0])
		}
		j.command = slices.Concat([]string{cmp.Or(bash, "/bin/sh"), "-c", run, "rc"}, j.command)
	}
	return nil
}
