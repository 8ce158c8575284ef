package samepath

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// owners maps paths to their owners on the host. A helper in a user namespace needs it, because root
// and all other users appear as nobody there. It is nil elsewhere.
type owners map[string]uint32

// ownersAlong returns the owners of a path's entries. It stops at the first exposed entry, because
// that one could change before the helper uses the answer.
func ownersAlong(path string) owners {
	found := owners{}
	record := func(path string) {
		if stat, err := found.lstat(path); err == nil {
			found[path] = stat.Uid
		}
	}
	record("/")
	_, _ = walk("", path, func(entry, _ string) error { // the helper reports errors
		if found.isExposed(entry) {
			return fs.SkipAll
		}
		record(entry)
		return nil
	})
	return found
}

func (o owners) lstat(path string) (stat unix.Stat_t, err error) {
	err = unix.Lstat(path, &stat)
	if err == nil && stat.Mode&unix.S_IFMT == unix.S_IFDIR {
		_ = unix.Stat(path+"/.", &stat) // triggers an automount, whose root has its own owner and mode
	}
	if uid, known := o[path]; known {
		stat.Uid = uid
	}
	return stat, err
}

// trusts reports whether a user is the job's account or controls the host anyway.
func (o owners) trusts(uid uint32) bool {
	if uid == 0 || int(uid) == os.Geteuid() {
		return true
	}
	root, err := o.lstat("/")
	return err == nil && uid == root.Uid
}

// isExposed reports whether another user could rename or delete an entry. A missing entry counts as
// the account's own. The path of its directory must contain no symbolic links.
func (o owners) isExposed(entry string) bool {
	dir := filepath.Dir(entry)
	parent, err := o.lstat(dir)
	switch {
	case err != nil:
		return true
	case isCover(dir), o.isPrivate(dir):
		return false
	case !o.trusts(parent.Uid):
		return true
	case !othersMay(unix.W_OK, dir, parent):
		return false
	case parent.Mode&unix.S_ISVTX == 0:
		return true
	}
	stat, err := o.lstat(entry)
	return err == nil && !o.trusts(stat.Uid)
}

// isPrivate reports whether a directory or one of its ancestors keeps all other users out.
func (o owners) isPrivate(dir string) bool {
	for ; dir != "/"; dir = filepath.Dir(dir) {
		if stat, err := o.lstat(dir); err == nil && o.trusts(stat.Uid) && !othersMay(unix.X_OK, dir, stat) {
			return true
		}
	}
	return false
}

// othersMay reports whether anyone besides the owner and the account may have a permission.
func othersMay(permission uint32, dir string, stat unix.Stat_t) bool {
	if stat.Mode&permission != 0 {
		return true
	}
	if stat.Mode>>3&permission == 0 { // with an ACL, the group bits limit all named users and groups
		return false
	}
	_, err := unix.Getxattr(dir, "system.posix_acl_access", nil)
	hasACL := err == nil
	return hasACL || int(stat.Gid) != os.Getegid() || !hasPrivateGroup()
}

// hasPrivateGroup reports whether the account is alone in its primary group. Such accounts often have
// umask 002, which makes all their directories group-writable.
func hasPrivateGroup() bool {
	account := user.User{Uid: strconv.Itoa(os.Geteuid()), Gid: strconv.Itoa(os.Getegid())}
	if known, err := user.LookupId(account.Uid); err == nil {
		account.Username = known.Username
	}
	groups, _ := os.ReadFile("/etc/group") // os/user does not list members
	return isPrivateGroup(account, string(groups))
}

func isPrivateGroup(account user.User, groupFile string) bool {
	for line := range strings.Lines(groupFile) {
		if fields := strings.Split(strings.TrimSpace(line), ":"); len(fields) == 4 && fields[2] == account.Gid {
			name, members := fields[0], fields[3]
			return name == account.Username && (members == "" || members == name)
		}
	}
	return account.Uid == account.Gid // the convention of directory services
}

var errExposed = errors.New("another account of the host could replace")

func exposedError(entry string) error { return fmt.Errorf("%w %s", errExposed, entry) }
