package client

import (
	"context"
	"errors"
	"fmt"
	"os"

	"rcd/internal/auth/jobtoken"
	"rcd/internal/auth/login"
	"rcd/internal/net/httpstream"
	"rcd/internal/net/pki"
)

// Pin is the SHA-256 of the public key of a cluster's certificate authority. Its string form is the
// value of RC_CA_PIN.
type Pin = pki.Pin

// Conn is a connection to a port of a process in a job or a hold (an interactive GPU reservation).
// See Forward.
type Conn = httpstream.Stream

// DialError is the error of Forward.Dial if no process listens on the port.
type DialError = httpstream.StatusError

// ParsePin parses a pin as rc ca prints it.
func ParsePin(text string) (Pin, error) { return pki.ParsePin(text) }

// Connect returns a client for the cluster that the rc command would use. The cluster is selected
// by RC_CONTROLLER, RC_TOKEN and RC_CA_PIN, or by the context chosen with RC_CONTEXT, the
// configuration file or rc login. Calls that specify no submitter use the same submitter name as
// rc. If the program runs inside a job, and the job's submitter has not logged in on that host,
// Connect is equivalent to ConnectAsJob. Connect normally sends no request. The exception is a job
// in a shared Unix account where an earlier version of rc stored a login without its owner's name:
// one request then finds out who the owner is.
func Connect() (*Client, error) {
	o, err := LoadOptions("")
	if err != nil {
		return nil, err
	}
	return New(o)
}

// LoadOptions returns the options that Connect uses, so that a program can adjust them before
// calling New. context selects a context as rc --context does; "" means the current one. An invalid
// configuration file is an error, unless RC_CONTROLLER selects the cluster. The returned PinChanged
// and ControllersChanged callbacks update the stored login.
func LoadOptions(context string) (Options, error) {
	conf := login.Load(context, os.Getenv, identify)
	if conf.FileErr != nil && conf.From.Controllers != "RC_CONTROLLER" && conf.From.Controllers != jobtoken.Env {
		return Options{}, conf.FileErr
	}
	if conf.Err != nil {
		return Options{}, conf.Err
	}
	stored := login.NewUpdater(os.Getenv, conf.Pin, conf.Controllers)
	return Options{
		Controllers: conf.Controllers, Token: conf.Token, Pin: conf.Pin, Submitter: conf.Submitter,
		PinChanged: stored.SetPin, ControllersChanged: stored.SetControllers, LoginsFile: login.LoginsPath(os.Getenv),
	}, nil
}

// identify returns the name of the user who owns the token in conf, or "" if the cluster answers
// with ErrForbidden. It implements login.Identify.
func identify(conf login.Config) (string, error) {
	c, err := New(Options{Controllers: conf.Controllers, Token: conf.Token, Pin: conf.Pin})
	if err != nil {
		return "", err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), login.IdentifyTimeout)
	defer cancel()
	switch who, err := c.Whoami(ctx); {
	case err == nil:
		return who.Name, nil
	case !errors.Is(err, ErrForbidden):
		return "", fmt.Errorf("find out whose login the context %q is: %w", conf.Context, err)
	}
	return "", nil
}
