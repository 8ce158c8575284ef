package config

import (
	"errors"
	"fmt"
	"os/user"
	"slices"

	"golang.org/x/sys/unix"

	"rcd/agent/peruser"
	"rcd/agent/proc"
)

// RunAsPerUser is the value of run_as for jobs that run in an account that the agent creates for their user. If the
// host has an account with this name, it means that account.
const RunAsPerUser = "per-user"

// anyPerUser returns the entry of Config.Accounts for RunAsPerUser. lookup is the error of the search for an account
// with that name.
func anyPerUser(lookup error) (Account, error) {
	if !errors.As(lookup, new(user.UnknownUserError)) {
		return Account{}, fmt.Errorf("run_as: find out whether the host has an account %q: %w", RunAsPerUser, lookup)
	}
	as, err := checked(Account{Name: "an account for each user", User: &proc.User{UID: nobody, GID: nobody}, PerUser: true})
	if err != nil {
		return Account{}, err
	}
	if err := (&proc.User{UID: peruser.FirstID, GID: peruser.FirstID}).Do(func() error { return nil }); err != nil {
		return Account{}, fmt.Errorf("run_as: %w; a user namespace, such as an unprivileged container's, lacks the user IDs for %s; use %s or the name of an account",
			err, RunAsPerUser, RunAsSubmitter)
	}
	if err := peruser.Check(); err != nil {
		return Account{}, fmt.Errorf("run_as: %w", err)
	}
	return as, nil
}

// PerUserAccount returns the account of a model.Job.Identity, which it creates if necessary. The call can hang.
func PerUserAccount(identity string) (Account, error) {
	u, err := peruser.Ensure(identity)
	if err != nil {
		return Account{}, err
	}
	return otherAccount(u)
}

// ExistingPerUserAccount is like PerUserAccount, but returns ErrNoAccount instead of creating one.
func ExistingPerUserAccount(identity string) (Account, error) {
	u, err := peruser.Find(identity)
	if err != nil {
		return Account{}, err
	}
	if u == nil {
		return Account{}, ErrNoAccount
	}
	return otherAccount(u)
}

// PerUserAccounts returns the names of the accounts that PerUserAccount has created.
func PerUserAccounts() []string {
	return passwdNames(func(_ uint64, comment string) bool { return peruser.IsMark(comment) })
}

// perUserNotices returns why RunAsPerUser does not give each user an account.
func (c *Config) perUserNotices() []string {
	if c.RunAs != RunAsPerUser && !slices.ContainsFunc(c.Devices, func(d Device) bool { return d.RunAs == RunAsPerUser }) {
		return nil
	}
	if _, err := user.Lookup(RunAsPerUser); err == nil {
		return []string{fmt.Sprintf("run_as: the host has an account %q, so all jobs share it; to give each user an account, rename or remove it, and restart the agent", RunAsPerUser)}
	}
	if errors.Is(unix.Access("/etc", unix.W_OK), unix.EROFS) {
		return []string{"run_as: /etc is read-only, so the host refuses the jobs of new users; make it writable for the agent, or change run_as"}
	}
	return nil
}
