package agent

import (
	"errors"
	"io/fs"
	"os"

	"rcd/agent/config"
	"rcd/agent/script"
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

// Warnings returns what the agent would log about its host at its start, besides config.Config.Notices.
// It changes nothing.
func Warnings(c config.Config) (texts []string) {
	var unsafe *script.AccessError
	if errors.As(script.CheckAccess(c.DataDir), &unsafe) {
		texts = append(texts, "other users can replace the data directory: "+unsafe.Error())
	}
	if err := CheckRemoveIPC(c); err != nil {
		texts = append(texts, err.Error())
	}
	return texts
}
