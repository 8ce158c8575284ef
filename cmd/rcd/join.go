package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"rcd/agent/config"
	"rcd/client"
	"rcd/cmd/rcd/internal/firstformat"
	"rcd/controller"
	"rcd/internal/net/localsock"
	"rcd/internal/net/pki"
	"rcd/model"
	"rcd/raftnode"
)

type joinCmd struct {
	Code string `arg:"" name:"code" help:"Join code, from rcd serve or rc token create."`
	Data string `type:"path" placeholder:"DIR" help:"Data directory of the controller or agent, if not the default."`
}

// Help is shown by rcd join --help.
func (joinCmd) Help() string {
	return `Stores this host's credentials and exits. Next, run rcd serve if the join code was for
a controller, or rcd agent if it was for a GPU host.

Examples:
  rcd join rcj1_9sKq… && rcd serve
  rcd join rcj1_9sKq… && rcd agent`
}

func (c *joinCmd) Run(s *session) error {
	invitation, err := pki.ParseInvitation(c.Code)
	if err != nil {
		return err
	}
	configured := "" // the directory that rcd serve uses
	if all, _, err := parse([]string{serveRun}); err == nil {
		configured = all.Serve.Data
	}
	controllerDir, agentDir := cmp.Or(c.Data, configured, localsock.ControllerDirs()[0]), cmp.Or(c.Data, config.DataDirIn(agentFile))
	if err := cmp.Or(firstformat.Check(controllerDir), firstformat.Check(agentDir)); err != nil {
		return err
	}
	// A code for a role that this host cannot have must keep its use.
	var roles []string
	var problems []error
	if _, cluster := raftnode.Stored(controllerDir); cluster != "" {
		problems = append(problems, fmt.Errorf("no controller can join here, because %s belongs to cluster %s; use another --data, or delete its contents", controllerDir, cluster))
	} else if err := writable(controllerDir); err != nil {
		problems = append(problems, err)
	} else {
		roles = append(roles, model.RoleController.String())
	}
	if err := writable(agentDir); err != nil {
		if agentDir != controllerDir {
			problems = append(problems, err)
		}
	} else {
		roles = append(roles, model.RoleAgent.String())
	}
	if len(roles) == 0 {
		return errors.Join(problems...)
	}
	secret, hash := client.NewSecret()
	through, err := client.New(client.Options{Controllers: invitation.Addresses, Pin: invitation.Pin, Token: invitation.Code,
		Notify: func(n client.Notice) { fmt.Fprintf(s.stderr, "rcd: %s; %s\n", n, invitation.Advice()) }})
	if err != nil {
		return err
	}
	defer through.Close()
	joined, err := through.Join(s.ctx, hash, roles...)
	if outage, ok := errors.AsType[*client.OutageError](err); ok && outage.Code() == "unreachable" {
		err = fmt.Errorf("%s; %s", outage.Message(), invitation.Advice()) // its own advice names RC_CONTROLLER
	}
	if err != nil {
		return errors.Join(append([]error{err}, problems...)...)
	}
	role, _ := model.ParseRole(joined.Role)
	switch role {
	case model.RoleController:
		if err := becomeOwner(controllerDir); err != nil {
			return err
		}
		err := controller.Credentials{Secret: joined.Secret, ClusterID: joined.ClusterID, Addresses: joined.Addresses, Links: joined.Links}.Store(controllerDir)
		if err != nil {
			return err
		}
		fmt.Fprintf(s.stdout, "this host can join the cluster as a controller; start it with: rcd serve%s\n", dataFlag(c.Data))
	case model.RoleAgent:
		err := config.Credentials{CAPin: invitation.Pin, ClusterID: joined.ClusterID, Token: secret, Host: joined.Name, Controllers: joined.Addresses}.Store(agentDir)
		if err != nil {
			return err
		}
		fmt.Fprintf(s.stdout, "this host can join the cluster as %s; start or restart the agent: rcd agent\n", joined.Name)
	default:
		return fmt.Errorf("this build does not support the role %q", joined.Role)
	}
	return nil
}

// writable returns an error if the user cannot create files in a directory, or create the directory.
func writable(dir string) error {
	at := dir
	for ; at != filepath.Dir(at); at = filepath.Dir(at) {
		if _, err := os.Stat(at); err == nil {
			break
		}
	}
	if err := unix.Access(at, unix.W_OK|unix.X_OK); err != nil {
		return fmt.Errorf("cannot write to %s: %w; run rcd join as the daemon's user, or use --data", dir, err)
	}
	return nil
}

func dataFlag(dir string) string {
	if dir == "" {
		return ""
	}
	return " --data " + dir
}
