package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"rcd/agent"
	"rcd/client"
	"rcd/internal/clock"
	"rcd/internal/net/localsock"
	"rcd/internal/net/pki"
	"rcd/wire"
)

const (
	// readyTimeout is far above the few seconds of an election, or of a new controller's wait for its vote.
	readyTimeout = 90 * time.Second
	pollInterval = 200 * time.Millisecond
	// logLines is enough for the repair that a damaged controller prints, and for systemd's lines after it.
	logLines = "25"
)

// start enables and starts a unit, unless both are done.
func (s *setup) start(ctx context.Context, unit string, prepare func() error) error {
	if s.isActive(ctx, unit) && s.property(ctx, unit, "UnitFileState") == "enabled" {
		return nil
	}
	return s.change("start "+unit+", now and at each boot", func() error {
		if err := prepare(); err != nil {
			return err
		}
		if err := s.run(ctx, "systemctl", "enable", unit); err != nil { // it also reloads the units
			return err
		}
		// The exit code of enable --now does not show a failed start in all versions.
		return s.withLog(ctx, unit, s.run(ctx, "systemctl", "start", unit))
	})
}

// withLog adds the end of a unit's log to an error that is not nil.
func (s *setup) withLog(ctx context.Context, unit string, err error) error {
	if err == nil {
		return nil
	}
	log, _ := s.Exec(ctx, nil, "journalctl", "--unit", unit, "--lines", logLines, "--output", "cat", "--no-pager")
	return fmt.Errorf("%w\n%s\nrcd: see journalctl -u %s, correct the cause, and run rcd init again", err, log, unit)
}

// await calls check until it succeeds, and returns its last error after readyTimeout.
func (s *setup) await(ctx context.Context, unit string, check func() error) error {
	limited, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for {
		if err := check(); err == nil || clock.Sleep(limited, pollInterval) != nil {
			return s.withLog(ctx, unit, err)
		}
	}
}

func (s *setup) startController(ctx context.Context) error {
	if !s.isController {
		return nil
	}
	data := s.serve.DataDir
	if data != s.path(controllerData) {
		if err := s.install(dataDropIn, fmt.Appendf(nil, "[Service]\nReadWritePaths=%q\n", data), 0o644); err != nil {
			return err
		}
	}
	if err := s.shareConfiguration(ctx); err != nil {
		return err
	}
	return s.start(ctx, controllerUnit, func() error {
		if err := os.MkdirAll(data, 0o700); err != nil {
			return err
		}
		// Root has written the credentials, or has run the controller by hand. The directory may be a link.
		owner := cmp.Or(s.property(ctx, controllerUnit, "User"), controllerUser)
		return s.run(ctx, "chown", "-R", "--from=root", owner+":", data+"/")
	})
}

// shareConfiguration lets the controller read a configuration that only root can read.
func (s *setup) shareConfiguration(ctx context.Context) error {
	if s.DryRun {
		return nil
	}
	path := s.path(controllerFile)
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if info.Mode()&0o004 != 0 || info.Sys().(*syscall.Stat_t).Gid != 0 {
		return nil
	}
	if err := os.Chmod(path, info.Mode()&0o700|0o040); err != nil {
		return err
	}
	return s.run(ctx, "chown", ":"+controllerUser, path)
}

func (s *setup) awaitController(ctx context.Context) (err error) {
	if !s.isController || s.DryRun {
		return nil
	}
	s.admin, err = client.New(client.Options{Controllers: []string{"unix:" + filepath.Join(s.serve.DataDir, localsock.ControllerFile)}})
	if err != nil {
		return err
	}
	s.printf("wait for the controller")
	var peers []wire.RaftPeer
	err = s.await(ctx, controllerUnit, func() (err error) {
		if peers, err = s.admin.RaftPeers(ctx, ""); err != nil {
			return err
		}
		own := slices.IndexFunc(peers, func(p wire.RaftPeer) bool { return p.ID == s.serve.NodeID })
		if own < 0 {
			return fmt.Errorf("the cluster has not added the controller %q; its name must be unique, and the others must reach TCP port %s here", s.serve.NodeID, s.port())
		}
		if !slices.ContainsFunc(peers, func(p wire.RaftPeer) bool { return p.Leader }) {
			return errors.New("the cluster has no leader; start its other controllers")
		}
		s.address = peers[own].Address
		return nil
	})
	if err != nil {
		return err
	}
	if len(peers) == 2 {
		s.warnf("the cluster has exactly two controllers, and stops if either fails; add a third with a join code from: sudo rc token create --role controller --name NAME")
	}
	if (pki.Invitation{Addresses: []string{s.address}}).LoopbackOnly() {
		_, port, _ := net.SplitHostPort(s.address)
		s.warnf("other machines cannot reach the address %s; write \"advertise: HOST:%s\" in %s, and run: sudo systemctl restart %s", s.address, port, controllerFile, controllerUnit)
	}
	return nil
}

func (s *setup) startAgent(ctx context.Context) error {
	if !s.isHost || !s.hasDevices {
		return nil
	}
	return s.start(ctx, agentUnit, func() error {
		// It reads rc-logind.conf. If it is not running, it does so at its start.
		_ = s.run(ctx, "systemctl", "kill", "--signal=HUP", "systemd-logind")
		return nil
	})
}

// awaitAgent waits until the agent is connected, because the cluster refuses a job while it has no device.
func (s *setup) awaitAgent(ctx context.Context) error {
	if !s.hasDevices || s.DryRun {
		return nil
	}
	s.printf("wait for the agent")
	return s.await(ctx, agentUnit, func() error {
		text, err := s.Exec(ctx, nil, s.rcd, "agent", "status", "-o", "json")
		if err != nil {
			return err
		}
		var status agent.Status
		if err := json.Unmarshal([]byte(text), &status); err != nil {
			return err
		}
		if status.LeaderHeard.IsZero() {
			return errors.New("the agent has not connected to the cluster")
		}
		return nil
	})
}
