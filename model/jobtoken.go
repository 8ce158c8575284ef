package model

import (
	"errors"
	"fmt"

	"rcd/internal/auth/jobtoken"
)

// checkJobTokenEnv rejects a submission that sets the variable in which a job receives its own API
// token. This is not part of ValidateProcess, which must accept the variable because the host adds
// it.
func (s *JobSpec) checkJobTokenEnv() error {
	if _, set := s.Env[jobtoken.Env]; set {
		return fmt.Errorf("environment sets the reserved variable %s; submit the job without it, and it gets a token of its own", jobtoken.Env)
	}
	return nil
}

// commandOptions are the options allowed when a running job uses its own API token to start another
// command. It is an allowlist, so new options are excluded by default.
const commandOptions = optsOfAll | optName | optsOfProcess | optStdio | optMerge | optScreen | optMaxRuntime | optImage | optMounts | optsOfHost | optHold | optOf

// CheckCommandOfJob returns an error if s cannot be submitted with a job token, the credential with
// which a running job starts further commands on its own GPUs.
func (s *JobSpec) CheckCommandOfJob() error {
	inside := JobSpec{Hold: max(s.Hold, s.Of), Command: s.Command}
	switch {
	case s.Kind != KindJob || inside.Hold == 0:
		return errors.New("the token of a job can only start commands inside that job; use rc exec $RC_JOB_ID, or a login")
	case inside.OwnProgram(): // the rc ssh and rc forward helpers run outside the job's container
		return errors.New("the token of a job cannot be used for rc ssh and rc forward; use a login")
	case len(s.Command) == 0:
		return errors.New("the token of a job cannot start the default command of an image; name a command")
	case s.options()&^commandOptions != 0:
		return errors.New("a command that a job starts has the files and the container of that job, and notifies no one; omit the options for these, or use a login")
	}
	return nil
}

// FirstRank returns the number of the first of a multi-node job's per-host jobs (rank 0). For a
// single-host job, that is its own number.
func (j *Job) FirstRank() uint64 { return j.Number - uint64(j.Rank) }
