package controller

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/auth/credfile"
	"rcd/internal/clock"
	"rcd/internal/net/pki"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// Credentials make a controller a member of its cluster. They are stored in its data directory, and
// override RCD_CLUSTER_KEY.
type Credentials struct {
	created bool   // by this process
	Secret  string `json:"secret"` // of the cluster
	// ClusterID and Addresses are of the cluster to join. A controller that formed its cluster has
	// none.
	ClusterID string   `json:"cluster_id,omitempty"`
	Addresses []string `json:"addresses,omitempty"`
	// Accepted are other secrets whose certificates are valid while the secret is replaced. Links are
	// the result of pki.Keyring.Links.
	Accepted []string `json:"accepted,omitempty"`
	Links    [][]byte `json:"links,omitempty"`
}

// keyring returns the keyring for the credentials.
func (c Credentials) keyring(node string, names func() []string) (*pki.Keyring, error) {
	current, err := pki.NewAuthority(c.Secret)
	if err != nil {
		return nil, err
	}
	k := pki.NewKeyring(node, current, names)
	for _, secret := range c.Accepted {
		other, err := pki.NewAuthority(secret)
		if err != nil {
			return nil, err
		}
		k.Accept(other)
	}
	return k, k.SetLinks(c.Links)
}

const credentialsFile = credfile.Name

// Store writes the credentials into a data directory, which it creates if necessary.
func (c Credentials) Store(dataDir string) error {
	if err := credfile.Write(dataDir, c); err != nil {
		return fmt.Errorf("store the credentials of the cluster: %w", err)
	}
	return nil
}

// withCredentials returns the configuration with the cluster of the credentials.
func (c Config) withCredentials(stored Credentials) Config {
	if stored.ClusterID != "" {
		c.JoinCluster = raftnode.JoinCluster{ClusterID: stored.ClusterID, Addresses: stored.Addresses}
	}
	c.created = stored.created
	return c
}

// loadCredentials returns the credentials in the data directory, or else those of RCD_CLUSTER_KEY.
// Without either, it creates the secret of a new cluster.
func loadCredentials(config Config) (Credentials, error) {
	c, err := readCredentials(config)
	if err != nil || c.Secret != "" {
		return c, err
	}
	c.Secret, c.created = rand.Text()+rand.Text(), true
	return c, c.Store(config.DataDir)
}

// readCredentials is loadCredentials, but returns no secret instead of creating one.
func readCredentials(config Config) (c Credentials, err error) {
	err = credfile.Read(config.DataDir, &c)
	if err == nil && len(c.Secret) < pki.MinSecret {
		err = pki.ErrShortSecret
	}
	switch {
	case err == nil:
		return c, nil
	case errors.Is(err, fs.ErrNotExist):
		return Credentials{Secret: config.ClusterKey}, nil
	case errors.As(err, new(*fs.PathError)):
		return c, fmt.Errorf("read the credentials of the cluster: %w", err)
	}
	path := filepath.Join(config.DataDir, credentialsFile)
	return c, &CredentialsError{Path: path, Cause: fmt.Errorf("read the credentials of the cluster: %s is damaged (%w)", path, err)}
}

// checkCluster returns an error if the credentials are those of another cluster than that of the data
// directory.
func (c Credentials) checkCluster(identity *raftnode.Identity, dataDir string) error {
	if own := identity.Self().ClusterID; own != "" && c.ClusterID != "" && c.ClusterID != own {
		return fmt.Errorf("%s belongs to cluster %s, and its credentials to cluster %s; to join that one, delete the contents of the directory and run rcd join with a new code",
			dataDir, own, c.ClusterID)
	}
	return nil
}

// CheckData returns the error with which New would refuse the identity or the credentials in the data
// directory. It changes nothing and does not read the Raft log, so a controller can be running there.
func (c Config) CheckData() error {
	identity, err := raftnode.ReadIdentity(c.DataDir, c.NodeID)
	if err != nil {
		return err
	}
	credentials, err := readCredentials(c)
	if err != nil || identity == nil {
		return err
	}
	return cmp.Or(credentials.checkCluster(identity, c.DataDir), checkLevel(identity, fsm.New(fsm.Options{}).Knows()), identity.CheckLog())
}

// CreatesCluster reports whether New would create a cluster of one controller, because the data directory
// has no log and nothing names other controllers. It changes nothing.
func (c Config) CreatesCluster() bool {
	credentials, err := readCredentials(c)
	if err != nil || len(c.withCredentials(credentials).JoinCluster.Addresses) > 0 {
		return false
	}
	return !raftnode.HasLog(c.DataDir) && (len(c.Join) == 0 || c.BootstrapExpect == 1)
}

// Invite returns an invitation for two more controllers, which is valid for an hour, or nil if this
// process has not created the cluster. It waits until the controller leads, or until ctx ends.
func (c *Controller) Invite(ctx context.Context) (*pki.Invitation, error) {
	if !c.config.created {
		return nil, nil
	}
	code := wire.TokenPrefix + strings.ToLower(rand.Text())
	hash := sha256.Sum256([]byte(code))
	for {
		result, _, err := c.propose(ctx, &command.TokenCreate{Hash: hash[:], Name: "controller", Role: model.RoleController, Join: true})
		switch {
		case err == nil && result.Code != command.OK:
			return nil, errors.New(result.Message)
		case err == nil:
			return &pki.Invitation{Pin: c.keyring.Authority().Pin(), Addresses: c.Cluster().Addresses, Code: code}, nil
		case !errors.Is(err, raftnode.ErrNotLeader):
			return nil, fmt.Errorf("create a join code: %w", err)
		}
		if err := clock.Sleep(ctx, inviteRetry); err != nil {
			return nil, err
		}
	}
}

// inviteRetry is the interval at which Invite checks whether the controller leads.
const inviteRetry = 100 * time.Millisecond
