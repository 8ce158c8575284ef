package login

import (
	"fmt"
	"time"

	"rcd/internal/auth/jobtoken"
)

// A job reads the stored logins of its Unix account, in which jobs of other people may run too. With the login of one of
// them, it would act as that person.

// IdentifyTimeout limits a call of Identify.
const IdentifyTimeout = 15 * time.Second

// Identify requests the name of the token of c from its cluster. It returns "" if the cluster rejects the token.
type Identify func(c Config) (string, error)

// ForeignError means that a job has selected the login of another person.
type ForeignError string

func (e ForeignError) Error() string { return string(e) }

// InSharedAccount reports whether the process belongs to a job in an account that jobs of other users have too.
func InSharedAccount(env func(string) string) bool { return env(jobtoken.SharedAccountEnv) != "" }

// Advice returns the next step for a job that needs a login.
func Advice(env func(string) string) string {
	if InSharedAccount(env) {
		return "submit with your own login to a host on which each user has an account (see rc hosts), and run rc login there"
	}
	return "run rc login in its account on this host, for example through rc ssh"
}

// Load reads flag, environment and file. flag is the name of a context, or "". A missing file counts
// as empty, and so does an invalid file. Inside a job and without a login of its submitter, the result has the token of
// the job. Load calls identify only in a shared account, once for a login that an earlier version has stored.
func Load(flag string, env func(string) string, identify Identify) Config {
	file, fileErr := Read(env)
	c := configOf(file, flag, env, fileErr)
	job, inJob := jobtoken.Parse(env(jobtoken.Env))
	stored, submitter := file.Contexts[c.Context], env("RC_SUBMITTER")
	if !inJob || c.Err != nil || !stored.byLogin || c.Token != stored.Token {
		return c
	}
	shared := InSharedAccount(env)
	selected := c.From.Context == "--context" || c.From.Context == "RC_CONTEXT"
	if shared && stored.Owner == "" {
		if stored.Owner, c.Err = identify(c); c.Err != nil {
			return c
		}
		Update(env, c.Pin, func(other *Cluster) {
			if other.Token == stored.Token {
				other.Owner = stored.Owner
			}
		})
	}
	switch {
	case stored.Owner != "" && stored.Owner == submitter:
		return c
	case !shared && (selected || stored.Owner == "" || stored.CAPin != job.Pin): // the submitter has stored it
		return c
	case selected:
		c.Token = ""
		c.Err = ForeignError(fmt.Sprintf("the context %q is not a login of %s, whose job this is; omit it to use the token of the job", c.Context, submitter))
		return c
	}
	file.CurrentContext = ""
	return configOf(file, "", env, fileErr)
}
