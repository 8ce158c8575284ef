package agent

import (
	"context"
	"maps"
	"os"

	"rcd/agent/config"
	"rcd/agent/gpu"
	"rcd/agent/peruser"
	"rcd/agent/probe"
	"rcd/agent/proc"
)

// JobPreview is how a process without privileges runs like a job on one device.
type JobPreview struct {
	gpu.Preview
	// The fields below are set only for a usable GPU.
	Account   config.Account
	Variables []string // as NAME=VALUE, without those that identify a job
}

// PreviewJobs returns a JobPreview for each device of a host. It changes nothing, and works while an agent
// runs. It can hang with the data directory or the user database.
func PreviewJobs(ctx context.Context, c config.Config, lib probe.Library) ([]JobPreview, error) {
	site := gpu.Config{Devices: gpuDevices(c.Devices), Auto: c.Auto, DataDir: c.DataDir, Library: lib, NoFilter: c.NoDeviceFilter}
	devices, err := gpu.Previews(ctx, site, c.GPUIDs == config.GPUUUIDs)
	if err != nil {
		return nil, err
	}
	a := &agent{config: c}
	a.accounts, _ = c.Accounts() // a host can be tested before run_as is set
	all := make([]JobPreview, len(devices))
	for i, d := range devices {
		all[i].Preview = d
		if d.UUID == "" {
			continue
		}
		as := a.unprivilegedAccount(d.Device)
		env, err := baseEnvironment(as, ctx.Done())
		if err != nil {
			return nil, err
		}
		maps.Copy(env, c.JobEnv(as, env["PATH"]))
		env["HOME"] = as.HomeDir()
		maps.Copy(env, d.Env)
		env[gpuUUIDsEnv] = d.UUID
		all[i].Account, all[i].Variables = as, entries(env)
	}
	return all, nil
}

// unprivilegedAccount returns the account of the jobs on a device. If that is root or depends on the job,
// it returns nobody, with the groups that run_as: per-user adds.
func (a *agent) unprivilegedAccount(device string) config.Account {
	if os.Getuid() != 0 {
		return config.OwnAccount()
	}
	runAs := a.config.DeviceRunAs(device)
	if as := a.accounts[runAs]; as.User != nil && !as.PerUser && runAs != config.RunAsSubmitter {
		return as
	}
	const nobody = 65534
	groups := groupsOfFiles(a.deviceFiles([]string{device}))
	return config.Account{Name: "nobody", Shell: "/bin/sh", User: &proc.User{UID: nobody, GID: nobody, Groups: groups}}
}

// LocalHomes is the directory that messages suggest for per-user accounts (run_as: per-user) when
// /home is on a shared file system.
const LocalHomes = peruser.LocalHomes

// HomeBase returns the directory under which new per-user accounts (run_as: per-user) get their
// home directories.
func HomeBase(ctx context.Context) string { return peruser.HomeBase(ctx) }

// TryHome creates and removes a home directory like those of run_as: per-user, and returns the directory
// that has them, also with an error. It needs root, and can hang with a file server.
func TryHome(ctx context.Context) (base string, err error) {
	base = peruser.HomeBase(ctx)
	return base, peruser.TryHome(base)
}
