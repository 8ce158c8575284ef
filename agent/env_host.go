package agent

import (
	"maps"

	"rcd/agent/config"
	"rcd/agent/shim"
	"rcd/internal/jobenv/hostenv"
	"rcd/model"
	"rcd/wire"
)

// ofImage are the variables that a container never gets from its host, because they name the host's files.
var ofImage = []string{"PATH", "LD_LIBRARY_PATH", "LANG", "SHELL", "TMPDIR"}

// hostDefaults returns the variables that this host gives to a job. A job inside another one gets those of
// that job, also after a reload. path is the PATH of baseEnvironment.
func (a *agent) hostDefaults(j *job, start *wire.StartJob, as config.Account, path string) (hostenv.Defaults, error) {
	if start.Kind == model.KindCopy {
		return nil, nil
	}
	if j.hold != 0 {
		outer, err := shim.Load(a.dirOf(key{j.hold, j.lease}))
		if err != nil || passesEnvironment(outer) {
			return hostenv.In(outer.Env), err
		}
	}
	defaults := a.settings().JobEnv(as, path)
	if _, set := defaults[glooInterfaceEnv]; !set && start.Hosts > 1 {
		if name := interfaceForJobs(a.ctx, a.config.Address, start.MasterAddress, a.config.Controllers); name != "" {
			defaults[glooInterfaceEnv] = name
		}
	}
	return defaults, nil
}

// addHostDefaults adds the defaults that apply to a job, and their record, to the result of baseEnvironment.
func (a *agent) addHostDefaults(j *job, start *wire.StartJob, as config.Account, env map[string]string) error {
	defaults, err := a.hostDefaults(j, start, as, env["PATH"])
	if err != nil {
		return err
	}
	if start.Image != "" {
		for _, name := range ofImage {
			delete(env, name)
			delete(defaults, name)
		}
	}
	for name := range start.Env {
		if name != "PATH" { // see hostenv.Defaults
			delete(defaults, name)
		}
	}
	maps.Copy(env, defaults)
	defaults.Record(env)
	return nil
}
