package agent

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"rcd/agent/config"
	"rcd/agent/proc"
	"rcd/agent/script"
	"rcd/model"
	"rcd/wire"
)

// userOf returns the user that a job runs as, which depends on devices, see orders.UserDevices. A job
// inside a hold uses the devices of the hold, so it runs as the same user.
func (a *agent) userOf(j *job, start *wire.StartJob, devices []string) (config.Account, error) {
	runAs := a.config.DeviceRunAs(devices[0])
	as, ok := a.accounts[runAs]
	if !ok {
		return config.Account{}, fmt.Errorf("no user to run jobs as on device %s; set run_as in the configuration and restart the agent", devices[0])
	}
	for _, d := range devices[1:] {
		if other := a.accounts[a.config.DeviceRunAs(d)]; other.Name != as.Name {
			return config.Account{}, fmt.Errorf("jobs run as %s on device %s and as %s on %s; submit the job for devices with the same user", as.Name, devices[0], other.Name, d)
		}
	}
	if as.PerUser {
		return a.perUserAccount(j, start, devices)
	}
	if runAs != config.RunAsSubmitter {
		return as, nil
	}
	if start.Account == "" && start.Identity == model.UserScope(start.Submitter) {
		return config.Account{}, fmt.Errorf("%w, whose name the sign-in does not prove; "+
			"an administrator must look up the ID of the host account's owner at the identity provider, then run: "+
			"rc issuer bind %s --issuer ISSUER --subject ID", config.ErrNoAccount, start.Submitter)
	}
	// The account may be new, so it is not cached.
	found, account := make(chan config.Account, 1), start.Account
	err := proc.Respond("user database", script.FileTimeout, j.cancel, func() error {
		as, err := config.SubmitterAccount(account)
		if err == nil {
			err = checkDataDir(a.config.DataDir, as)
		}
		found <- as
		return err
	})
	if errors.Is(err, proc.ErrNoResponse) {
		return config.Account{}, err
	}
	return <-found, err
}

// makeDataDir creates the data directory with access only for the agent's user. It returns
// config.ErrInvalid if the user of a job could replace the results of jobs in it, and logs a
// warning if any other user could replace the directory itself.
func makeDataDir(dir string, accounts map[string]config.Account, log *slog.Logger) error {
	if entries, err := os.ReadDir(dir); err == nil && len(entries) == 0 { // others may use a directory that has files
		_ = os.Chmod(dir, 0o700)
	}
	if err := os.MkdirAll(filepath.Join(dir, jobsDir), 0o700); err != nil {
		return err
	}
	for _, u := range accounts {
		if err := checkDataDir(dir, u); err != nil {
			return err
		}
	}
	var unsafe *script.AccessError
	if errors.As(script.CheckAccess(dir), &unsafe) {
		log.Warn("other users can replace the data directory", "err", unsafe)
	}
	return nil
}

// checkDataDir returns config.ErrInvalid if the user of a job can change the data directory.
func checkDataDir(dir string, u config.Account) error {
	info, err := os.Stat(dir)
	if err != nil || u.User == nil {
		return err
	}
	if info.Sys().(*syscall.Stat_t).Uid == u.User.UID || info.Mode()&os.ModeSticky == 0 && u.Access(unix.W_OK, dir) == nil {
		return fmt.Errorf("%w: jobs run as %s, who can change %s; run chown -R root and chmod 700 on it", config.ErrInvalid, u.Name, dir)
	}
	return nil
}
