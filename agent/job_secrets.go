package agent

import (
	"slices"

	"rcd/agent/shim"
	"rcd/model"
	"rcd/wire"
)

// inheritSecrets gives a job the secrets of the job or hold that it runs inside. It must be called while the order
// has only its own variables. A variable that the job replaces is no secret, but the outer value stays masked,
// because the job can read it from the processes and files of the other job.
func inheritSecrets(j *job, start *wire.StartJob, outer shim.Spec) {
	inherited := slices.DeleteFunc(slices.Clone(outer.Secrets), func(name string) bool {
		_, own := start.Env[name]
		return own
	})
	start.Secrets, j.outerSecrets = slices.Concat(start.Secrets, inherited), outer.Masked()
}

// forgetSecrets deletes the secrets of a job whose outcome is acked. They stay if processes of the job may be left,
// because a proof reports their command lines.
func (a *agent) forgetSecrets(j *job) {
	shimDied := j.outcome.End == model.EndSupervisorDied && j.outcome.Origin != model.OriginHost
	if shimDied || len(j.outcome.Faults) > 0 {
		return
	}
	if err := shim.ForgetSecrets(j.dir); err != nil {
		a.log.Warn("failed to delete the secrets of a job", "job", j.job, "err", err)
	}
}

// storedSecrets returns the secret values in the records of all jobs.
func (a *agent) storedSecrets() (values []string) {
	keys, _ := a.jobKeys() // without the records, only the usual names of secrets are known
	for _, k := range keys {
		values = append(values, shim.SecretsIn(a.dirOf(k))...)
	}
	return values
}
