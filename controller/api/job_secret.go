package api

import (
	"context"
	"maps"
	"slices"

	"rcd/controller/api/auth"
	"rcd/model"
	"rcd/wire"
)

// addEnv adds a job's environment variables to out. Only the owner sees their values, and nobody
// sees the values of secrets.
func addEnv(out *wire.Job, who auth.Identity, j *model.Job, spec *model.JobSpec) {
	out.Secrets = spec.Secrets
	if j.OwnedBy(who.Scope, "") {
		out.Env = spec.PlainEnv()
	} else {
		out.EnvNames = slices.Sorted(maps.Keys(spec.PlainEnv()))
	}
}

// shownSetup returns the setup script of a job or service as a caller may see it. Like environment
// variables, a script can contain credentials, such as the password of a package index.
func shownSetup(setup string, isOwner bool) string {
	if isOwner || setup == "" {
		return setup
	}
	return wire.PrivateSetup
}

// checkOuterSecrets checks new jobs that are to run inside an existing job or GPU reservation (the
// outer job). It returns an error if a new job would reveal the value of one of the outer job's
// secret environment variables, for example in its command line.
func (s *server) checkOuterSecrets(ctx context.Context, who auth.Identity, specs ...model.JobSpec) error {
	for i := range specs {
		spec := &specs[i]
		number := max(spec.Hold, spec.Of)
		if number == 0 || spec.Kind != model.KindJob {
			continue
		}
		// A job's secrets never change, so a possibly stale local read is enough, provided that it
		// finds the outer job.
		v, err := s.viewOnce(ctx, ReadOptions{Stale: true})
		if err != nil || v.Job(number) == nil {
			v, err = s.viewOnce(ctx, ReadOptions{})
		}
		if err != nil {
			return err
		}
		// Look for secret values only if the caller may run commands inside the existing job. Anyone
		// else could put a guess into a command line, and learn from the error that it is one of
		// that job's secrets. The state machine rejects their jobs anyway.
		if outer := v.Job(number); outer != nil && v.mayEnter(who, outer, spec.Submitter) {
			if err := outer.CheckNotShownBy(spec); err != nil {
				return badRequest("%v", err)
			}
		}
	}
	return nil
}

// mayEnter reports whether a caller can run commands inside outer, a job or GPU reservation.
func (v *view) mayEnter(who auth.Identity, outer *model.Job, submitter string) bool {
	ref := auth.Job(who)
	if ref == nil {
		return outer.OwnedBy(who.Scope, submitter)
	}
	c, runs := v.JobCaller(*ref)
	return runs && (c.Is(outer) || outer.Number == c.For.Hold)
}

// changeSecrets applies a rerun's changes to the list of secret environment variables. It always
// removes the original job's secret values from in.Env, so the user must send them again. The
// values would still be available while that job runs, but reusing them would make the result
// depend on timing.
func changeSecrets(in *wire.SubmitRequest, by *wire.AgainRequest) {
	var remaining []string
	for _, name := range in.Secrets {
		delete(in.Env, name)
		if _, replaced := by.Env[name]; replaced || !slices.Contains(by.UnsetEnv, name) {
			remaining = append(remaining, name)
		}
	}
	in.Secrets = append(remaining, by.Secrets...)
}

// checkSecretsGiven refuses a resubmission unless the caller has resent or unset each of the
// original job's secrets.
func checkSecretsGiven(job *model.Job, in *wire.SubmitRequest, what string) error {
	for _, name := range job.Secrets {
		if _, given := in.Env[name]; !given && slices.Contains(in.Secrets, name) {
			return badRequest("%s had the secret %.100s, whose value is not reused; pass it with --secret %.100[2]s, or remove it with --unset %.100[2]s", what, name)
		}
	}
	return nil
}

// sharedHosts returns the hosts on which other users could read the secrets of a newly submitted
// job, because their jobs would run in the same Unix account.
func (s *server) sharedHosts(ctx context.Context, j *model.Job) []string {
	if len(j.Secrets) == 0 {
		return nil
	}
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true})
	if err != nil {
		return nil // the job was submitted, so omit the warning rather than fail the request
	}
	return v.SharedHosts(j)
}
