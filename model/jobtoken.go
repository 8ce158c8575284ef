package model

import (
	"errors"
	"fmt"

	"rcd/internal/jobtoken"
)

// checkJobTokenEnv refuses a submit that sets the token of the job. ValidateProcess must accept it, because the host adds it.
func (s *JobSpec) checkJobTokenEnv() error {
	if _, set := s.Env[jobtoken.Env]; set {
		return fmt.Errorf("environment sets the reserved variable %s; submit the job without it, and it gets a token of its own", jobtoken.Env)
	}
	return nil
}

// commandOptions are those of a command that a job starts with its token. It excludes new options by default.
const commandOptions = optsOfAll | optName | optsOfProcess | optStdio | optMerge | optScreen | optMaxRuntime | optImage | optMounts | optsOfHost | optHold | optOf

// CheckCommandOfJob returns an error if no job can submit s with its token.
func (s *JobSpec) CheckCommandOfJob() error {
	inside := JobSpec{Hold: max(s.Hold, s.Of), Command: s.Command}
	switch {
	case s.Kind != KindJob || inside.Hold == 0:
		return errors.New("the token of a job can only start commands inside that job; use rc exec $RC_JOB_ID, or a login")
	case inside.OwnProgram(): // they run outside of a container
		return errors.New("the token of a job cannot be used for rc ssh and rc forward; use a login")
	case len(s.Command) == 0:
		return errors.New("the token of a job cannot start the default command of an image; name a command")
	case s.options()&^commandOptions != 0:
		return errors.New("a command that a job starts has the files and the container of that job, and notifies no one; omit the options for these, or use a login")
	}
	return nil
}

// FirstRank returns the number of the job of rank 0, which is that of j itself on one host.
func (j *Job) FirstRank() uint64 { return j.Number - uint64(j.Rank) }
