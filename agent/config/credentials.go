package config

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"rcd/internal/disk/durable"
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

const credentialsFile = "credentials.json"

// Store writes the credentials into a data directory, which it creates if necessary.
func (c Credentials) Store(dataDir string) error {
	data, err := json.MarshalIndent(c, "", "  ")
	if err == nil {
		err = os.MkdirAll(dataDir, 0o700)
	}
	if err == nil {
		err = durable.WriteFile(filepath.Join(dataDir, credentialsFile), append(data, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("store the credentials of this host: %w", err)
	}
	return nil
}

// loadCredentials returns the credentials in a data directory, or the zero value if there are none.
func loadCredentials(dataDir string) (c Credentials, err error) {
	path := filepath.Join(dataDir, credentialsFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &c)
	}
	if err != nil {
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
