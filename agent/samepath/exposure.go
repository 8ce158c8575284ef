package samepath

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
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

// CheckExposure returns an error if another user could replace a directory, a component of its
// absolute path, or an entry that the account creates in it. Call it as the account.
func CheckExposure(dir string) error {
	var host owners
	resolved, err := walk("", dir, func(entry, _ string) error {
		if host.isExposed(entry) {
			return exposedError(entry)
		}
		return nil
	})
	if err == nil && host.isExposed(filepath.Join(resolved, rand.Text())) {
		return exposedError("the files in " + resolved)
	}
	return err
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
	if hasACL || int(stat.Gid) != os.Getegid() {
		return true
	}
	users, groups := readAccounts()
	return !hasPrivateGroup(stat, os.Geteuid(), users, groups)
}

// readAccounts returns the local user database. os/user could load NSS modules from the job's mount
// namespace into the privileged helper.
func readAccounts() (passwdFile, groupFile string) {
	users, _ := os.ReadFile("/etc/passwd")
	groups, _ := os.ReadFile("/etc/group")
	return string(users), string(groups)
}

// HasPrivateGroup reports whether an account is alone in its primary group.
func HasPrivateGroup(uid, gid uint32) bool {
	users, groups := readAccounts()
	return hasPrivateGroup(unix.Stat_t{Uid: uid, Gid: gid}, int(uid), users, groups)
}

// hasPrivateGroup reports whether an account is alone in a directory's group, which is its primary
// group. Such accounts often have umask 002, which makes all their directories group-writable.
func hasPrivateGroup(dir unix.Stat_t, uid int, passwdFile, groupFile string) bool {
	gid, account := strconv.Itoa(int(dir.Gid)), ""
	for line := range strings.Lines(passwdFile) {
		if fields := strings.Split(line, ":"); len(fields) > 3 && fields[3] == gid {
			if fields[2] != strconv.Itoa(uid) {
				return false // /etc/group omits the users whose primary group it is
			}
			account = fields[0]
		}
	}
	for line := range strings.Lines(groupFile) {
		if fields := strings.Split(strings.TrimSpace(line), ":"); len(fields) == 4 && fields[2] == gid {
			name, members := fields[0], fields[3]
			return name == account && (members == "" || members == name)
		}
	}
	// Directory services give a private group its user's ID, but a shared group can have that number too.
	isTeamDir := int(dir.Uid) != uid || dir.Mode&unix.S_ISGID != 0
	return int(dir.Gid) == uid && !isTeamDir
}

var errExposed = errors.New("another account on the host could replace")

func exposedError(entry string) error { return fmt.Errorf("%w %s", errExposed, entry) }
