package agent

import (
	"slices"
	"testing"

	"rcd/agent/config"
	"rcd/agent/proc"
)

func TestALogoutConcernsOnlyOrdinaryUsersWhoDoNotLinger(t *testing.T) {
	accounts := map[string]config.Account{config.RunAsSubmitter: {User: &proc.User{UID: 65534}}}
	for name, uid := range map[string]uint32{"root": 0, "system": 999, "ann": 1000, "lingering": 1001} {
		accounts[name] = config.Account{Name: name, User: &proc.User{UID: uid}}
	}
	got := exposedToLogout(accounts, func(user string) bool { return user == "lingering" })
	if want := []string{"ann", "their submitter"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
