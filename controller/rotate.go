package controller

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"rcd/client"
	"rcd/controller/api/peer"
	"rcd/internal/net/pki"
	"rcd/wire"
)

// RotateCA replaces the secret of the cluster on all controllers, in three steps: all accept the
// certificates of the new CA, all use it, and all stop accepting the others. So every pair of
// controllers can connect at any time, also if the leader fails in between; the next call then
// completes the change. It implements api.Backend.
func (c *Controller) RotateCA(ctx context.Context, record func(pin string) error) (wire.CA, error) {
	c.rotating.Lock()
	defer c.rotating.Unlock()
	if c.nextSecret == "" {
		c.nextSecret, c.nextLinks = rand.Text()+rand.Text(), nil
	}
	return c.rotateToNext(ctx, record, "rc ca rotate")
}

// RotateCATo implements api.Backend.
func (c *Controller) RotateCATo(ctx context.Context, secret string, record func(pin string) error) (wire.CA, error) {
	c.rotating.Lock()
	defer c.rotating.Unlock()
	c.nextSecret, c.nextLinks = secret, nil
	defer func() { c.nextSecret = "" }() // also after a failure, RotateCA must create a new one
	return c.rotateToNext(ctx, record, "rc ca rotate with the same --key-file")
}

// rotateToNext makes nextSecret the secret of the cluster. retry is the command that completes a partial
// replacement. The caller holds rotating.
func (c *Controller) rotateToNext(ctx context.Context, record func(pin string) error, retry string) (wire.CA, error) {
	secret := c.nextSecret
	next, err := pki.NewAuthority(secret)
	if err != nil {
		return wire.CA{}, err
	}
	// If this fails, some controllers accept one more CA, which does no harm. They must not forget the
	// others: after an earlier failure, a controller that is away may still use one of them.
	if err := c.setCAs(ctx, peer.SetCA{Step: peer.AcceptCA, Secret: secret}); err != nil {
		return wire.CA{}, fmt.Errorf("%w; the cluster keeps its CA; start the controller, or remove it with rc raft remove", err)
	}
	if err := record(next.Pin().String()); err != nil {
		return wire.CA{}, err
	}
	for _, step := range []peer.CAStep{peer.UseCA, peer.OnlyCA} {
		if err := c.setCAs(ctx, peer.SetCA{Step: step, Secret: secret, Links: c.nextLinks}); err != nil {
			return wire.CA{}, fmt.Errorf("%w; the CA is replaced in part, and all controllers can still connect; run %s again when they respond", err, retry)
		}
	}
	c.nextSecret = ""
	ca := c.CA()
	ca.KeyStale = c.config.hasStaleKey(secret)
	return ca, nil
}

// hasStaleKey reports whether the configuration has a cluster key other than the secret in use.
func (c Config) hasStaleKey(secret string) bool { return c.ClusterKey != "" && c.ClusterKey != secret }

// CA returns the CA of the cluster.
func (c *Controller) CA() wire.CA {
	a := c.keyring.Authority()
	return wire.CA{Pin: a.Pin().String(), Certificate: string(a.PEM())}
}

// caStepWithin is the time of each controller for a step, in which it may have to derive the CA. A client
// behind a proxy sees no progress, and waits 12 s for the name of a silent controller.
const caStepWithin = 9 * time.Second

// setCAs executes a step on all controllers at once, so that a silent one takes no time from the others.
// A controller that does not respond is an error, because it could not connect any more.
func (c *Controller) setCAs(ctx context.Context, step peer.SetCA) error {
	ctx, cancel := context.WithTimeout(ctx, caStepWithin)
	defer cancel()
	members := c.node.Members()
	errs := make([]error, len(members))
	var calls sync.WaitGroup
	for i, m := range members {
		calls.Go(func() { errs[i] = c.setCAOf(ctx, m.ID, step) })
	}
	calls.Wait()
	return errors.Join(errs...)
}

func (c *Controller) setCAOf(ctx context.Context, node string, step peer.SetCA) error {
	if node == c.config.NodeID {
		return c.SetCA(ctx, step)
	}
	err := c.peerClient.SetCA(ctx, node, step)
	if errors.Is(err, peer.ErrNotSent) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("controller %s does not respond: %s", node, client.Why(err))
	}
	return err
}

// SetCA executes a step of RotateCA on this controller. It implements api.Internal, and can be
// repeated.
func (c *Controller) SetCA(_ context.Context, step peer.SetCA) error {
	c.settingCA.Lock()
	defer c.settingCA.Unlock()
	next, err := loadCredentials(c.config)
	if err != nil {
		return err
	}
	switch step.Step {
	case peer.AcceptCA:
		authority, err := pki.NewAuthority(step.Secret)
		if err != nil {
			return err
		}
		next.Accepted = append(slices.DeleteFunc(next.Accepted, func(s string) bool { return s == step.Secret }), step.Secret)
		if err := next.Store(c.config.DataDir); err != nil {
			return err
		}
		c.keyring.Accept(authority)
	case peer.UseCA:
		authority, err := pki.NewAuthority(step.Secret)
		if err != nil {
			return err
		}
		if next.Secret != step.Secret {
			next.Accepted = append(next.Accepted, next.Secret)
		}
		next.Secret = step.Secret
		// The links come first: with them, a client that knows an older pin can connect at any time.
		if err := c.keyring.Replace(authority); err != nil {
			return err
		}
		next.Links = c.keyring.Links()
		for _, link := range step.Links {
			if !slices.ContainsFunc(next.Links, func(l []byte) bool { return bytes.Equal(l, link) }) {
				next.Links = append(next.Links, link)
			}
		}
		if err := c.keyring.SetLinks(next.Links); err != nil {
			return err
		}
		defer c.checkBackups()
		return next.Store(c.config.DataDir)
	case peer.OnlyCA:
		if next.Secret != step.Secret {
			return errors.New("it does not use the new CA yet")
		}
		next.Accepted = nil
		if err := next.Store(c.config.DataDir); err != nil {
			return err
		}
		c.keyring.Revoke()
	default:
		return fmt.Errorf("unknown step %q; run the same build on all controllers", cmp.Or(step.Step, "none"))
	}
	return nil
}
