package setup

import (
	"context"
	"errors"
	"fmt"

	"rcd/client"
	"rcd/cmd/rcd/internal/doctor"
	"rcd/controller"
	"rcd/internal/net/pki"
)

// Options are the arguments of rcd init.
type Options struct {
	// Code is nil without a join code. An empty one, as from an unset variable, must not create a cluster.
	Code      *string
	RunAs     string
	Advertise string
	Rack      string
	DryRun    bool
}

// The names in the units and the manual.
const (
	controllerFile = "/etc/rc/controller.yaml"
	controllerEnv  = "/etc/rc/serve.env"
	controllerData = "/var/lib/rcd"
	controllerUnit = "rcd-serve"
	controllerUser = "rcd"
	agentFile      = "/etc/rc/agent.yaml"
	agentEnv       = "/etc/rc/agent.env"
	agentUnit      = "rcd-agent"
	binDir         = "/usr/local/bin"
	unitDir        = "/etc/systemd/system"
)

// setup is one run. Its directories include Machine.Root.
type setup struct {
	Options
	Machine

	serve      controller.Config
	agentDir   string
	host       string    // name for a new agent, if the machine has one already
	runAs      string    // in the existing configuration of the agent
	program    []byte    // the contents of Self
	pins       []pki.Pin // of the cluster that the machine is in
	joining    joining   // zero if there is no code to use
	invitation pki.Invitation

	isController  bool // the machine is or will become a controller
	isFirst       bool // its controller has not joined with a code
	isHost        bool // it has the credentials of an agent
	hasDevices    bool
	loggedIn      bool
	replacesRunAs bool // see replaceRunAs

	rcd      string         // path of this build; if possible the installed one, which each user can run
	rc       string         // path of the installed client, or ""
	admin    *client.Client // through the socket; nil until the controller runs
	address  string         // of the controller
	warnings []string

	backupsOff bool        // by the operator's choice
	backup     string      // path of the one that this run has written, or ""
	cuda       doctor.Line // zero if the doctor has not run that check
}

// Run sets the machine up, and prints each change and the next steps. After an error, the changes so far
// remain, and another call continues. A failed CUDA test is an error, after all steps are done.
func Run(ctx context.Context, o Options, m Machine) error {
	s := &setup{Options: o, Machine: m}
	err := s.runSteps(ctx)
	if s.admin != nil {
		s.admin.Close()
	}
	for _, warning := range s.warnings {
		_, _ = fmt.Fprintln(s.Stderr, "rcd: warning:", warning)
	}
	switch {
	case ctx.Err() != nil:
		return errors.New("interrupted; to continue, run the same command again")
	case err != nil:
		return err
	}
	if len(s.warnings) > 0 {
		s.printf("")
	}
	failure := s.reportCUDA()
	if s.DryRun {
		s.printf("Nothing was changed.")
	} else {
		s.printNextSteps()
	}
	return failure
}

func (s *setup) runSteps(ctx context.Context) error {
	for _, step := range []func(context.Context) error{
		s.inspect, s.readProgram, s.findDevices, s.chooseAccounts, // these change nothing
		s.recordJoin,
		s.installPrograms, s.installUnits, s.createAccount,
		s.join, s.configureController, s.scheduleBackups, s.replaceRunAs, s.configureAgent,
		s.startController,
		s.startAgent, // one with credentials must also start while the other controllers are stopped
		s.awaitController, s.addAgent, s.logIn, s.awaitAgent, s.printDevices, s.writeBackup,
	} {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// change prints a change of the machine or the cluster, and makes it unless this is a dry run.
func (s *setup) change(what string, apply func() error) error {
	if s.DryRun {
		s.printf("would %s", what)
		return nil
	}
	s.printf("%s", what)
	if err := apply(); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

func (s *setup) printf(format string, args ...any) {
	_, _ = fmt.Fprintf(s.Stdout, format+"\n", args...)
}

// warnf adds a warning. They are printed after the steps, where they are not overlooked.
func (s *setup) warnf(format string, args ...any) {
	s.warnings = append(s.warnings, fmt.Sprintf(format, args...))
}
