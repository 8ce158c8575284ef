package proc

import (
	"fmt"
	"os/user"
	"strconv"

	"golang.org/x/sys/unix"
)

// User is the identity with which the kernel checks the permissions of a process. nil is the user
// of the calling process.
type User struct {
	UID    uint32   `cbor:"1,keyasint"`
	GID    uint32   `cbor:"2,keyasint"`
	Groups []uint32 `cbor:"3,keyasint"` // supplementary groups
}

// noGroup is the ID of a group without permissions.
const noGroup = 65534

// UserWithoutGroups returns a user who can access only their own files and those open to everyone.
func UserWithoutGroups(uid uint32) *User { return &User{UID: uid, GID: noGroup} }

// LookUpUser returns a user with the groups that the account has now, as far as they can be found.
// The user database may be on another machine, so the call can hang.
func LookUpUser(uid uint32) *User {
	u := UserWithoutGroups(uid)
	account, err := user.LookupId(fmt.Sprint(uid))
	if err != nil {
		return u
	}
	if gid, err := strconv.ParseUint(account.Gid, 10, 32); err == nil {
		u.GID = uint32(gid)
	}
	groups, _ := account.GroupIds() // the user's own files need none
	for _, group := range groups {
		if gid, err := strconv.ParseUint(group, 10, 32); err == nil {
			u.Groups = append(u.Groups, uint32(gid))
		}
	}
	return u
}

// Do calls f with the file permissions of the user, and returns its error. It requires root unless
// u is nil. Other goroutines, including those that f starts, keep their permissions.
func (u *User) Do(f func() error) error {
	if u == nil {
		return f()
	}
	var err error
	OnOwnThread(func() {
		if err = u.become(); err == nil {
			err = f()
		}
	})
	return err
}

// become changes the effective user of the calling thread only. The real user stays, so that
// processes of the new user cannot signal this one.
func (u *User) become() error {
	groups := make([]int, len(u.Groups))
	for i, g := range u.Groups {
		groups[i] = int(g)
	}
	const keep = ^uintptr(0)
	err := unix.Setgroups(groups) // for this thread only, like RawSyscall and unlike package syscall
	if err == nil {
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESGID, keep, uintptr(u.GID), keep); errno != 0 {
			err = errno
		}
	}
	if err == nil {
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, keep, uintptr(u.UID), keep); errno != 0 {
			err = errno
		}
	}
	if err != nil {
		return fmt.Errorf("become user %d: %w", u.UID, err)
	}
	return nil
}
