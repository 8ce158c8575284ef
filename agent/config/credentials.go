package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"rcd/internal/auth/credfile"
	"rcd/internal/net/pki"
	"rcd/internal/text/textfile"
)

// Credentials connect a host to its cluster. They are stored in its data directory.
type Credentials struct {
	CAPin       pki.Pin  `json:"ca_pin"`
	ClusterID   string   `json:"cluster_id"`
	Token       string   `json:"token"`
	Host        string   `json:"host"` // the only host that can use the token
	Controllers []string `json:"controllers"`
}

// ErrNotJoined means that neither the configuration nor the credentials contain controllers.
var ErrNotJoined = errors.New("no controllers: run rcd join with a join code for agents, or list the --listen addresses with controllers: [HOST:PORT, …]")

// Store writes the credentials into a data directory, which it creates if necessary.
func (c Credentials) Store(dataDir string) error {
	if err := credfile.Write(dataDir, c); err != nil {
		return fmt.Errorf("store the credentials of this host: %w", err)
	}
	return nil
}

// loadCredentials returns the credentials in a data directory, or the zero value if there are none.
func loadCredentials(dataDir string) (c Credentials, err error) {
	if err := credfile.Read(dataDir, &c); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return c, fmt.Errorf("read the credentials of this host: %w; run rcd join again", err)
	}
	return c, nil
}

// setCredentials adds the credentials of the environment, then those of the data directory, to what
// the file contains.
func (c *Config) setCredentials(stored Credentials) error {
	if len(c.Controllers) == 0 {
		c.Controllers = stored.Controllers
	}
	c.Token = cmp.Or(textfile.Token(c.Token), textfile.Token(os.Getenv("RC_TOKEN")), stored.Token)
	if pin := os.Getenv("RC_CA_PIN"); c.CAPin == (pki.Pin{}) && pin != "" {
		var err error
		if c.CAPin, err = pki.ParsePin(pin); err != nil {
			return fmt.Errorf("RC_CA_PIN: %w", err)
		}
	}
	if c.CAPin == (pki.Pin{}) {
		c.CAPin, c.ClusterID = stored.CAPin, stored.ClusterID
	}
	return nil
}

// UpdatePin replaces the pin in the stored credentials, if there are any.
func UpdatePin(dataDir string, pin pki.Pin) error {
	c, err := loadCredentials(dataDir)
	if err != nil || c.Token == "" {
		return err
	}
	c.CAPin = pin
	return c.Store(dataDir)
}
