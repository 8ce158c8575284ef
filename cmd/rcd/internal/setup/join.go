package setup

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"rcd/agent/config"
	"rcd/client"
	"rcd/controller"
	"rcd/internal/net/dial"
	"rcd/internal/net/pki"
	"rcd/model"
	"rcd/wire"
)

// joiningFile exists from before the first change until the credentials are stored.
const joiningFile = "/etc/rc/joining.json"

// joining is the content of joiningFile. With the same secret, the exchange can be repeated after the code's
// last use.
type joining struct {
	Code   string `json:"code"`
	Secret string `json:"secret"`
	Hash   string `json:"hash"`
}

// handshakeTimeout allows for two lost packets.
const handshakeTimeout = 5 * time.Second

// CheckNotJoining returns an error if a controller must not create a cluster in dataDir, because rcd init has
// begun to join one. root is as in Machine.
func CheckNotJoining(root, dataDir string) error {
	if _, err := os.Stat(filepath.Join(root, joiningFile)); err != nil || dataDir != filepath.Join(root, controllerData) {
		return nil
	}
	return fmt.Errorf("this machine has begun to join a cluster; to continue, run rcd init again; to create a cluster instead, first run: sudo rm %s", joiningFile)
}

func (s *setup) isMember() bool { return s.isController || s.isHost }

// readCode selects the typed code, or else the code of an unfinished run.
func (s *setup) readCode(ctx context.Context) (err error) {
	if err := readJSON(s.path(joiningFile), &s.joining); err != nil {
		return err
	}
	code := s.joining.Code
	if s.Code != nil {
		code = *s.Code
	} else if !exists(s.path(joiningFile)) {
		return nil
	}
	if s.invitation, err = pki.ParseInvitation(code); err != nil {
		return err
	}
	if code = s.invitation.String(); code != s.joining.Code {
		secret, hash := client.NewSecret()
		s.joining = joining{Code: code, Secret: secret, Hash: hash}
	}
	if !s.isMember() || s.isOwnCluster(ctx) {
		return nil
	}
	if s.Code == nil {
		return fmt.Errorf("this machine is in a cluster, but has begun to join another one; to stay, run: sudo rm %s", joiningFile)
	}
	return errors.New(`the join code is for another cluster; to move this machine there, first follow "Uninstall rc" in docs/get-started.md`)
}

// isOwnCluster reports whether the invitation is from the cluster of this machine. After rc ca rotate, the
// pins can differ, and only the certificates of a controller connect them.
func (s *setup) isOwnCluster(ctx context.Context) bool {
	if slices.Contains(s.pins, s.invitation.Pin) {
		return true
	}
	dialer := dial.Dialer{Timeout: handshakeTimeout}
	for _, address := range s.invitation.Addresses {
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err != nil {
			continue
		}
		_ = conn.SetDeadline(time.Now().Add(handshakeTimeout)) // an error repeats in the handshake
		err = tls.Client(conn, s.pins[0].Config()).HandshakeContext(ctx)
		_ = conn.Close()
		if err == nil {
			return true
		}
	}
	return false
}

func (s *setup) recordJoin(context.Context) error {
	if s.joining.Code == "" || s.DryRun {
		return nil
	}
	text, err := json.Marshal(s.joining)
	if err != nil {
		return err
	}
	return writeFile(s.path(joiningFile), text, 0o600)
}

func (s *setup) join(ctx context.Context) error {
	if s.joining.Code == "" {
		return nil
	}
	if s.DryRun { // only the exchange shows the role of a code
		s.printf("would join the cluster at %v; for a controller's code, would write %s and start %s", s.invitation.Addresses, controllerFile, controllerUnit)
		s.isHost = true
		return nil
	}
	err := s.exchange(ctx)
	refusal, refused := errors.AsType[*client.APIError](err)
	switch {
	case err == nil:
	case !s.isMember():
		return fmt.Errorf("%w\nrcd: to continue, run rcd init again with a valid code; to create a cluster instead, first run: sudo rm %s", err, joiningFile)
	case errors.Is(err, errAllRoles), refused && refusal.Code == wire.CodeForbidden:
		s.printf("this machine is already in the cluster, so the code is not used; rcd join replaces the credentials of a host")
	case s.isController, s.Code == nil: // the code of a repeated run may have expired
		s.warnf("this machine is already in the cluster, and the code could not be used: %v", err)
	default: // the code may be meant to make this host a controller
		return fmt.Errorf("%w\nrcd: this machine has already joined as a host; to finish its setup, run rcd init without a code", err)
	}
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return os.Remove(s.path(joiningFile))
}

// errAllRoles means that no code can add anything to the machine.
var errAllRoles = errors.New("this machine is a controller and a host")

// exchange uses the code, and stores the credentials. A code for a role that the machine has keeps its use.
func (s *setup) exchange(ctx context.Context) error {
	var roles []string
	if !s.isController {
		roles = append(roles, model.RoleController.String())
	}
	if !s.isHost {
		roles = append(roles, model.RoleAgent.String())
	}
	if roles == nil {
		return errAllRoles
	}
	v := s.invitation
	through, err := client.New(client.Options{Controllers: v.Addresses, Pin: v.Pin, Token: v.Code,
		Notify: func(n client.Notice) { _, _ = fmt.Fprintf(s.Stderr, "rcd: %s\n", n) }})
	if err != nil {
		return err
	}
	defer through.Close()
	joined, err := through.Join(ctx, s.joining.Hash, roles...)
	if outage, ok := errors.AsType[*client.OutageError](err); ok && outage.Code() == "unreachable" {
		return fmt.Errorf("%s; %s", outage.Message(), v.Advice()) // its own advice names RC_CONTROLLER
	}
	if err != nil {
		return err
	}
	if joined.Role == model.RoleController.String() {
		err = s.change("join the cluster as the controller "+s.serve.NodeID, func() error {
			return controller.Credentials{Secret: joined.Secret, ClusterID: joined.ClusterID, Addresses: joined.Addresses, Links: joined.Links}.Store(s.serve.DataDir)
		})
		s.isController = err == nil
		return err
	}
	err = s.change("join the cluster as the host "+joined.Name, func() error {
		return config.Credentials{CAPin: v.Pin, ClusterID: joined.ClusterID, Token: s.joining.Secret, Host: joined.Name, Controllers: joined.Addresses}.Store(s.agentDir)
	})
	s.isHost = err == nil
	return err
}
