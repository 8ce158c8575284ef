package agent

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"rcd/agent/config"
	"rcd/agent/systemd"
)

// CheckRemoveIPC returns an error with the fix if logind deletes the shared memory of jobs when their
// user logs out, or the error of Config.Accounts. It may wait some seconds for logind.
func CheckRemoveIPC(config config.Config) error {
	accounts, err := config.Accounts()
	if err != nil {
		return err
	}
	exposed := exposedToLogout(accounts, systemd.Lingers)
	if len(exposed) == 0 || !systemd.RemovesIPC() {
		return nil
	}
	return fmt.Errorf("jobs run as %s, and at a logout of that user systemd-logind deletes their files in /dev/shm, which PyTorch and NCCL need; "+
		"install deploy/systemd/rc-logind.conf in /etc/systemd/logind.conf.d, or set RemoveIPC=no in a file there, then run: systemctl kill -s HUP systemd-logind",
		strings.Join(exposed, " or "))
}

// exposedToLogout returns the sorted names of the accounts to which RemoveIPC applies.
func exposedToLogout(accounts map[string]config.Account, lingers func(user string) bool) []string {
	names := map[string]bool{}
	for runAs, as := range accounts {
		uid := uint32(os.Getuid())
		if as.User != nil {
			uid = as.User.UID
		}
		if runAs == config.RunAsSubmitter {
			names["their submitter"] = true
		} else if uid > systemd.LastSystemUser && !lingers(as.Name) {
			names[as.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}
