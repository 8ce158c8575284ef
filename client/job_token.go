package client

import (
	"os"

	"rcd/internal/auth/jobtoken"
	"rcd/internal/auth/login"
)

// ErrNotInJob means that RC_JOB_TOKEN is not set: the program runs outside of a job.
var ErrNotInJob = login.ErrNotInJob

// ConnectAsJob returns a client that uses the token of the job in which the program runs, even if a
// login exists. The client can read, save and requeue that job. It can also start commands inside
// the job on any of its hosts, using SubmitOptions.Job, and control those commands. All other calls
// fail with ErrForbidden. Like New, ConnectAsJob sends no request.
func ConnectAsJob() (*Client, error) {
	o, err := JobOptions()
	if err != nil {
		return nil, err
	}
	return New(o)
}

// JobOptions returns the options that ConnectAsJob uses, so that a program can adjust them before
// calling New.
func JobOptions() (Options, error) {
	conf := login.OfJob(os.Getenv)
	if conf.Err != nil {
		return Options{}, conf.Err
	}
	return Options{Controllers: conf.Controllers, Token: conf.Token, Pin: conf.Pin, Submitter: conf.Submitter}, nil
}

// awaitsRestore reports whether the client should keep retrying when a controller presents a
// certificate from an unexpected CA, instead of reporting a configuration error. This happens when
// a cluster is rebuilt after a total loss, until its backup is restored. Retrying is worthwhile if
// the client's settings are known to be right: a GPU host supplied them to a job, or they have
// worked before.
func (c *Client) awaitsRestore() bool {
	_, ofJob := jobtoken.Parse(c.token)
	return c.pinned != nil && (ofJob || c.everReached())
}
