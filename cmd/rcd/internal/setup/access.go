package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"rcd/agent/config"
	"rcd/client"
	"rcd/internal/net/pki"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// addAgent gives a controller with devices the credentials of a host, and starts its agent.
func (s *setup) addAgent(ctx context.Context) error {
	if s.isHost || !s.hasDevices {
		return nil
	}
	name := cmp.Or(s.host, s.serve.NodeID)
	err := s.change("add this machine as the host "+name, func() error {
		hosts, err := s.admin.Hosts(ctx)
		if err != nil {
			return err
		}
		if s.host == "" && slices.ContainsFunc(hosts, func(h wire.Host) bool { return h.Name == name }) {
			return fmt.Errorf("the cluster already has a host with this name; set \"host: NAME\" in %s, and run rcd init again", agentFile)
		}
		secret, created, err := s.admin.CreateToken(ctx, client.TokenOptions{Name: name, Role: model.RoleAgent.String()})
		if err != nil {
			return err
		}
		pin, err := pki.ParsePin(created.Pin)
		if err != nil {
			return err
		}
		_, cluster := raftnode.Stored(s.serve.DataDir)
		return config.Credentials{CAPin: pin, ClusterID: cluster, Token: secret, Host: name, Controllers: created.Addresses}.Store(s.agentDir)
	})
	if err != nil {
		return err
	}
	s.isHost = true
	return s.startAgent(ctx)
}

// logIn gives the user of sudo a login on the first machine. The cluster works without it, so a failure is a
// warning.
func (s *setup) logIn(ctx context.Context) error {
	if !s.isFirst || s.rc == "" || cmp.Or(s.SudoUser, "root") == "root" {
		return nil
	}
	if s.DryRun {
		s.printf("would log in %s, unless that name has a token", s.SudoUser)
		return nil
	}
	if err := s.storeLogin(ctx); err != nil {
		s.warnf("%s was not logged in: %v; create a code with sudo rc token create --role client --name NAME, and pass it to rc login", s.SudoUser, err)
		return nil
	}
	s.loggedIn = true
	return nil
}

// storeLogin accesses the home directory only as its user: root would follow the user's links, and has no
// rights on NFS.
func (s *setup) storeLogin(ctx context.Context) error {
	person, err := s.LookupUser(s.SudoUser)
	if err != nil {
		return err
	}
	ca, err := s.admin.CA(ctx)
	if err != nil {
		return err
	}
	logins, _ := s.Exec(ctx, person, "cat", filepath.Join(person.HomeDir, ".config/rc/logins.yaml")) // it may not exist
	if strings.Contains(logins, ca.Pin) {
		return nil
	}
	tokens, err := s.admin.Tokens(ctx)
	if err != nil {
		return err
	}
	// A machine can have the name of its user, and owns no jobs.
	machines := []string{model.RoleAgent.String(), model.RoleController.String()}
	if slices.ContainsFunc(tokens, func(t wire.Token) bool { return t.Name == s.SudoUser && !slices.Contains(machines, t.Role) }) {
		return errors.New("the name is taken by a token, which may belong to another person")
	}
	pin, err := pki.ParsePin(ca.Pin)
	if err != nil {
		return err
	}
	what, name := "log in "+s.SudoUser, "default"
	if strings.Contains(logins, "ca_pin") {
		name = s.serve.NodeID + "-" + ca.Pin[:4]
		what += ", with the new current context " + name + "; existing logins are kept"
	}
	return s.change(what, func() error {
		// A code that is left unused would take the name, so a signal does not interrupt this.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readyTimeout)
		defer cancel()
		secret, created, err := s.admin.CreateToken(ctx, client.TokenOptions{Name: s.SudoUser, Role: model.RoleClient.String(), Join: true})
		if err != nil {
			return err
		}
		code := pki.Invitation{Pin: pin, Addresses: created.Addresses, Code: secret}
		if _, err := s.Exec(ctx, person, s.rc, "login", "--name", name, code.String()); err != nil {
			return errors.Join(err, s.admin.RevokeToken(context.WithoutCancel(ctx), created.ID))
		}
		return nil
	})
}
