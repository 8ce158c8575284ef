package main

import (
	"os"
	"os/user"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/agent/probe"
	"rcd/cmd/rcd/internal/setup"
	"rcd/controller"
)

type initCmd struct {
	Code      *string `arg:"" optional:"" name:"code" help:"Join code for an agent or a controller, from rc token create."`
	RunAs     string  `placeholder:"USER" help:"Unix account that runs jobs: per-user, submitter, or a username. Default: per-user."`
	Advertise string  `placeholder:"HOST[:PORT]" help:"Address at which other machines reach this one."`
	Rack      string  `placeholder:"NAME" help:"Rack of this machine, such as r7."`
	DryRun    bool    `help:"Print the installation steps without running them."`
}

// Help is shown by rcd init --help.
func (initCmd) Help() string {
	return `Installs the binaries and systemd units, starts the services, and enables them at boot.
Requires root and systemd. To try rc without either, use rcd dev.

Without a join code, creates a cluster and logs in the user who ran sudo. With a join
code, adds this machine as a GPU host or controller. A controller with GPUs also runs
an agent. Controllers write daily backups to /var/backups/rc.

If jobs could not run in the default accounts, as with NFS home directories, the command
changes nothing and prints your choices.

The last step tests CUDA on each free GPU. If the test fails, the exit code is 1.

You can safely rerun the command after a failure. It skips completed steps and never
overwrites data or a working configuration.

Examples:
  sudo rcd init
  sudo rcd init --rack r2 rcj1_9sKq…
  sudo rcd init --run-as submitter --dry-run`
}

func (c *initCmd) Run(s *session) error {
	self, err := setup.OwnPath(os.Args[0])
	if err != nil {
		return err
	}
	unix.Umask(0o022) // sudo keeps a stricter one, and the controller must be able to enter /etc/rc
	return setup.Run(s.ctx, setup.Options(*c), setup.Machine{
		Root: "/", UID: os.Geteuid(), SudoUser: os.Getenv("SUDO_USER"),
		Self: self, Version: build(), NVIDIA: setup.SupportsNVIDIA, GPUs: probe.All(),
		Exec: setup.Exec, LookupUser: user.Lookup, Controller: controllerOfUnit,
		TryAccounts: setup.TryAccounts, Sharing: setup.Sharing,
		Stdout: s.stdout, Stderr: s.stderr,
	})
}

// controllerOfUnit implements setup.Machine.Controller. It replaces this process's variables of rc, because
// the unit does not get the variables of the shell.
func controllerOfUnit(env map[string]string) (controller.Config, error) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "RCD_") || strings.HasPrefix(name, "RC_") {
			_ = os.Unsetenv(name) // it cannot fail on Unix
		}
	}
	for name, value := range env {
		if err := os.Setenv(name, value); err != nil {
			return controller.Config{}, err
		}
	}
	c, _, err := parse(append([]string{serveRun}, strings.Fields(env["RCD_SERVE_ARGS"])...))
	if err != nil {
		return controller.Config{}, err
	}
	return c.Serve.config()
}
