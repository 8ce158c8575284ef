package login

import (
	"cmp"
	"errors"
	"strings"

	"rcd/internal/auth/jobtoken"
	"rcd/internal/net/pki"
)

// ErrNotInJob means that the environment has no valid token of a job.
var ErrNotInJob = errors.New(jobtoken.Env + " is missing or invalid; run this inside a job, on a host with a current version of rcd")

// OfJob returns the access of the job that the process belongs to, whatever logins there are. Its Err is nil or
// ErrNotInJob.
func OfJob(env func(string) string) Config {
	c := Config{Submitter: cmp.Or(env("RC_SUBMITTER"), defaultSubmitter(env)), From: Origins{Submitter: "RC_SUBMITTER"}}
	if !c.useJobToken(env(jobtoken.Env), jobtoken.Env) {
		c.Err = ErrNotInJob
	}
	return c
}

// useJobToken sets the token, the addresses and the pin, and reports whether text is the token of a job.
func (c *Config) useJobToken(text, from string) bool {
	token, ok := jobtoken.Parse(text)
	pin, err := pki.ParsePin(token.Pin)
	if !ok || err != nil {
		return false
	}
	c.Token, c.Controllers, c.Pin, c.Err = text, token.Addresses, pin, nil
	c.From.Token, c.From.Controllers = from, from
	return true
}

// addJobToken uses the token of the job that the process belongs to, unless there is a login or the user has
// selected a cluster. A user selects the token of a job by making it the token, and it names its own cluster.
func (c *Config) addJobToken(env func(string) string) {
	selected := c.From.Controllers == "RC_CONTROLLER"
	socket := len(c.Controllers) > 0 && strings.HasPrefix(c.Controllers[0], "unix:") // it needs no token
	switch {
	case c.Err != nil && !errors.Is(c.Err, ErrNoCluster), selected:
	case c.Token != "":
		c.useJobToken(c.Token, c.From.Token)
	case c.Context == "" && !socket:
		c.useJobToken(env(jobtoken.Env), jobtoken.Env)
	}
}
