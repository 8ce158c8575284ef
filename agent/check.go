package agent

import (
	"errors"
	"io/fs"
	"os"

	"rcd/agent/config"
)

// CheckConfig returns the error with which Run would refuse the users of jobs, or their access to the data
// directory. It changes nothing.
func CheckConfig(c config.Config) error {
	accounts, err := c.Accounts()
	if err != nil {
		return err
	}
	if entries, err := os.ReadDir(c.DataDir); err == nil && len(entries) == 0 {
		return nil // Run makes it private
	}
	for _, u := range accounts {
		if err := checkDataDir(c.DataDir, u); err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	return nil
}
