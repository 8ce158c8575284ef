package agent

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/agent/config"
	"rcd/agent/probe"
	"rcd/agent/proc"
	"rcd/agent/script"
	"rcd/internal/auth/jobtoken"
	"rcd/model"
	"rcd/wire"
)

// defaultPath is the PATH of jobs if the agent has none.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// defaultTerm is TERM for a job on a terminal if the submitter does not set it. Most terminals
// support it.
const defaultTerm = "xterm-256color"

// deviceEnv has the IDs of the devices of a job, separated by commas.
const deviceEnv = "RC_DEVICE"

const submitterEnv = "RC_SUBMITTER"

// environment completes env, which is the result of baseEnvironment, with the variables of the
// submitter and then those of rc. confine adds those for GPUs.
func (a *agent) environment(j *job, start wire.StartJob, env map[string]string) error {
	maps.Copy(env, a.shareEnvironment(j)) // first, because the submitter can replace these
	maps.Copy(env, screenEnvironment(&start))
	maps.Copy(env, start.Env)
	delete(env, jobtoken.Env) // a job that an earlier release has queued may set it
	switch start.Kind {
	case model.KindCopy:
		env[model.DetachTimeoutEnv] = model.CopyDetachTimeout.String()
	case model.KindJob:
		env[jobtoken.Env] = a.newJobToken(j)
		if err := a.addMaster(j, start, env); err != nil {
			return err
		}
	}
	if start.Stdio == model.StdioTTY && env["TERM"] == "" {
		env["TERM"] = defaultTerm
	}
	env[deviceEnv] = strings.Join(slices.Sorted(slices.Values(start.Devices)), ",")
	delete(env, holdEnv)
	if j.hold != 0 {
		env[holdEnv] = model.JobID(j.hold)
	}
	env["RC_LEASE_TOKEN"] = strconv.FormatUint(j.lease, 10)
	if _, member := model.ParseArrayID(start.Env[model.ArrayIDEnv]); !member || start.Env[model.ArrayIndexEnv] == "" {
		env[model.ArrayIDEnv] = model.JobID(start.Job - uint64(start.Rank))
	}
	env["RC_ATTEMPT"] = strconv.Itoa(int(start.Attempt) + 1)
	env[submitterEnv] = start.Submitter
	return nil
}

// entries returns an environment as NAME=VALUE, sorted.
func entries(env map[string]string) []string {
	out := make([]string, 0, len(env))
	for _, name := range slices.Sorted(maps.Keys(env)) {
		out = append(out, name+"="+env[name])
	}
	return out
}

// jobPath returns the PATH of a job that sets none, apart from directories that depend on its account.
func (a *agent) jobPath() string {
	path := cmp.Or(os.Getenv("PATH"), defaultPath)
	return cmp.Or(a.settings().JobEnv(config.Account{}, path)["PATH"], path)
}

// baseEnvironment returns the variables that do not depend on the submitter. Of the agent's own
// environment it uses only PATH, LANG and TMPDIR, because the others may include credentials and
// settings of rc. HOME is missing. The error wraps proc.ErrNoResponse if a directory did not respond in
// time, or before cancel was closed.
func baseEnvironment(as config.Account, cancel <-chan struct{}) (map[string]string, error) {
	env := map[string]string{
		"PATH": defaultPath, "LANG": "C.UTF-8", "SHELL": as.Shell,
		// Python buffers 8 KiB of output that is not written to a terminal: a job that prints one
		// line a second would count as idle, and a kill would lose its last lines.
		"PYTHONUNBUFFERED": "1",
	}
	for _, name := range []string{"PATH", "LANG", "TMPDIR"} {
		if v := os.Getenv(name); v != "" {
			env[name] = v
		}
	}
	if probe.HasWSLDriverDir() && !slices.Contains(filepath.SplitList(env["PATH"]), probe.WSLDriverDir) {
		env["PATH"] += ":" + probe.WSLDriverDir
	}
	if as.Name != "" {
		env["USER"], env["LOGNAME"] = as.Name, as.Name
	}
	tmp := env["TMPDIR"]
	if tmp == "" {
		return env, nil
	}
	err := proc.Respond("TMPDIR "+tmp, script.FileTimeout, cancel, func() error { return as.Access(unix.W_OK, tmp) })
	if errors.Is(err, proc.ErrNoResponse) {
		return nil, err
	}
	if err != nil { // only the agent may have access
		delete(env, "TMPDIR")
	}
	return env, nil
}
