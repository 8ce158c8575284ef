package workdir

import (
	"os"
	"sync"
	"syscall"
	"time"

	"rcd/agent/proc"
)

// A hard link in a job's directory can lead to a file to which its user has since lost access. The
// agent therefore uses the groups that the account has now. It ignores the directory's group, which
// the job can change.

const (
	// accountTTL is how long an account is cached. A page reads hundreds of directories of one user,
	// and each lookup can be a request to an LDAP server.
	accountTTL = time.Second
	// accountTimeout is how long a read waits for the user database. It then continues without
	// groups, which the files that a job has created do not need.
	accountTimeout = 10 * time.Second
)

var accounts = accountCache{lookUp: proc.LookUpUser}

// userOf returns the job's user, or nil if that is the agent's user. It relies on the directory's
// owner, which an unprivileged job cannot change. The caller must not modify the result.
func userOf(dir string) (*proc.User, error) {
	info, err := os.Lstat(dir)
	if err != nil {
		return nil, err
	}
	uid := info.Sys().(*syscall.Stat_t).Uid
	if int(uid) == os.Geteuid() {
		return nil, nil
	}
	return accounts.get(uid), nil
}

// accountCache runs at most one lookup at a time for each user. It is safe for concurrent use.
type accountCache struct {
	lookUp func(uid uint32) *proc.User
	byUID  sync.Map // of func() *proc.User
}

func (c *accountCache) get(uid uint32) *proc.User {
	get, _ := c.byUID.LoadOrStore(uid, sync.OnceValue(func() *proc.User {
		found := make(chan *proc.User, 1)
		go func() { // nothing waits for it, because a lookup cannot be canceled
			found <- c.lookUp(uid)
			time.AfterFunc(accountTTL, func() { c.byUID.Delete(uid) })
		}()
		select {
		case user := <-found:
			return user
		case <-time.After(accountTimeout):
			return proc.UserWithoutGroups(uid)
		}
	}))
	return get.(func() *proc.User)()
}
