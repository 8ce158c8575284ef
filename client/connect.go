package client

import (
	"context"
	"errors"
	"fmt"
	"os"

	"rcd/internal/httpstream"
	"rcd/internal/jobtoken"
	"rcd/internal/login"
	"rcd/internal/pki"
)

// Pin identifies the CA of a cluster. Its text is the value of RC_CA_PIN.
type Pin = pki.Pin

// Conn is a connection to a process in a hold or job, see Forward.
type Conn = httpstream.Stream

// DialError is the error of Forward.Dial if no process listens on the port.
type DialError = httpstream.StatusError

// ParsePin parses a pin as rc ca prints it.
func ParsePin(text string) (Pin, error) { return pki.ParsePin(text) }

// Connect returns a client of the cluster that rc would use: that of RC_CONTROLLER, RC_TOKEN and
// RC_CA_PIN, or of the context that RC_CONTEXT, the configuration file or rc login selects. The client
// sends the submitter name of rc with changes of jobs that name none. Like New, it sends no request.
// Inside a job and without a login of its submitter, it is ConnectAsJob. If the job's account is shared and has a
// login of an earlier version, one request determines whose it is.
func Connect() (*Client, error) {
	o, err := LoadOptions("")
	if err != nil {
		return nil, err
	}
	return New(o)
}

// LoadOptions returns the options that Connect uses, for a program that changes some before New. context
// selects a context as rc --context does; "" means the current one. An invalid file is an error, unless
// RC_CONTROLLER selects the cluster. PinChanged and ControllersChanged update the stored login.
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

// identify implements login.Identify.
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
