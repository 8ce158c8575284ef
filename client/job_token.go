package client

import (
	"os"

	"rcd/internal/jobtoken"
	"rcd/internal/login"
)

// ErrNotInJob means that RC_JOB_TOKEN is not set: the program runs outside of a job, or on a host with an older
// version of rcd.
var ErrNotInJob = login.ErrNotInJob

// ConnectAsJob returns a client with the token of the job that the program runs in, also if there is a login.
// It can read, save and requeue that job, start commands inside it with SubmitOptions.Job, on each of its hosts, and
// control these. All other calls fail with ErrForbidden. Like New, it sends no request.
func ConnectAsJob() (*Client, error) {
	o, err := JobOptions()
	if err != nil {
		return nil, err
	}
	return New(o)
}

// JobOptions returns the options that ConnectAsJob uses, for a program that changes some before New.
func JobOptions() (Options, error) {
	conf := login.OfJob(os.Getenv)
	if conf.Err != nil {
		return Options{}, conf.Err
	}
	return Options{Controllers: conf.Controllers, Token: conf.Token, Pin: conf.Pin, Submitter: conf.Submitter}, nil
}

// awaitsRestore reports whether the certificate of another cluster is an outage, and not a mistake in the
// configuration: the addresses and the pin are from an agent, or have worked before. A cluster that
// replaces a lost one has its own certificate until the backup is restored.
func (c *Client) awaitsRestore() bool {
	_, ofJob := jobtoken.Parse(c.token)
	return c.pinned != nil && (ofJob || c.everReached())
}
