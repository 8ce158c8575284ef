package agent

import (
	"os"
	"strings"

	"rcd/agent/config"
	"rcd/agent/orders"
	"rcd/agent/samepath"
	"rcd/agent/shim"
	"rcd/agent/tunnel"
	"rcd/wire"
)

// passUmask gives a job its submitter's umask if it runs in the submitter's own account. The umask
// was chosen for that account. In any other, 077 would hide the job's files from the submitter, and
// 022 would expose those of a per-user account.
func (a *agent) passUmask(j *job, start *wire.StartJob, as config.Account, spec *shim.Spec) {
	if !isOwnAccount(start, as, a.config.DeviceRunAs(orders.NamesOf(orders.UserDevices(start))[0])) {
		return
	}
	sharedGroup := (start.PrivateGroup || j.ownProgram) && hasSharedGroup(as)
	spec.OwnUmask = start.Umask.InAccount(start.PrivateGroup, sharedGroup)
	if j.ownProgram { // one SSH server serves many clients
		spec.Env[tunnel.ClientUmaskEnv] = "1"
		if sharedGroup {
			spec.Env[tunnel.SharedGroupEnv] = "1"
		}
	}
}

// hasSharedGroup reports whether other users may be in an account's primary group.
func hasSharedGroup(as config.Account) bool {
	if as.User == nil {
		return !samepath.HasPrivateGroup(uint32(os.Getuid()), uint32(os.Getgid()))
	}
	return !samepath.HasPrivateGroup(as.User.UID, as.User.GID)
}

// isOwnAccount reports whether a job's account is its submitter's: by run_as: submitter, or by its
// name, as on a workstation whose owner runs the agent.
func isOwnAccount(start *wire.StartJob, as config.Account, runAs string) bool {
	name, _, _ := strings.Cut(start.Submitter, "@") // with a shared token, the submitter is USER@HOST
	return runAs == config.RunAsSubmitter || as.Name == name
}
