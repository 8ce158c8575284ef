package peruser

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/disk/durable"
)

// Timeout limits useradd, which waits up to 15 s for the lock of another program.
const Timeout = 30 * time.Second

// skeleton has the first files of a home directory.
const skeleton = "/etc/skel"

// creating is held while an account or a home directory is created.
var creating sync.Mutex

// Ensure returns the account of a model.Job.Identity, and creates it and its home directory if they do not exist. It
// expires the account, unless rc has done so before. It needs root. An error names the next step. The user database and
// the home directory may be on another machine, so the call can hang.
func Ensure(identity string) (*user.User, error) {
	a := accountOf(identity)
	u, err := a.find()
	if err == nil && (u == nil || !a.hasGroup()) {
		u, err = a.create()
	}
	if err == nil {
		err = a.expireOnce()
	}
	if err != nil {
		return nil, err
	}
	err = a.ensureHome(u.HomeDir)
	if err != nil && isAbsent(u.HomeDir) {
		return a.moveToHomeBase(u, err)
	}
	return u, err
}

// isAbsent reports whether a home directory is known not to exist. If its parent is missing too, the file server
// may only be down. An automounter also reports a dead server as a missing directory.
func isAbsent(home string) bool {
	_, err := os.Lstat(home)
	var parent syscall.Statfs_t
	errParent := statfs(filepath.Dir(home)+"/.", &parent) // the dot triggers an automounter
	return errors.Is(err, fs.ErrNotExist) && errParent == nil && parent.Type != unix.AUTOFS_SUPER_MAGIC
}

// statfs is replaced by tests.
var statfs = syscall.Statfs

// moveToHomeBase repairs an account whose home directory could not be created. If the administrator
// has since configured another base directory for new accounts, it gives the account a home there.
// Otherwise it returns failure.
func (a account) moveToHomeBase(u *user.User, failure error) (*user.User, error) {
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	moved := *u
	moved.HomeDir = filepath.Join(HomeBase(ctx), a.name)
	if moved.HomeDir == filepath.Clean(u.HomeDir) {
		return nil, failure
	}
	if err := a.ensureHome(moved.HomeDir); err != nil {
		return nil, err
	}
	creating.Lock()
	defer creating.Unlock()
	if now, err := a.find(); err != nil || (now != nil && now.HomeDir != u.HomeDir) { // another job was faster
		return now, err
	}
	return &moved, a.run("create", "usermod", "--home", moved.HomeDir, a.name)
}

// Find is like Ensure, but returns nil instead of creating anything.
func Find(identity string) (*user.User, error) { return accountOf(identity).find() }

// NameOf returns the name of the account of a model.Job.Identity.
func NameOf(identity string) string { return accountOf(identity).name }

// IsMark reports whether the comment field of an /etc/passwd entry marks the account as created by
// Ensure.
func IsMark(comment string) bool { return strings.HasPrefix(comment, markPrefix) }

// Created reports whether Ensure has created the account with a user ID. The call can hang.
func Created(uid uint32) bool {
	if uid < FirstID {
		return false
	}
	u, err := user.LookupId(account{id: uid}.idText())
	return err == nil && strings.HasPrefix(u.Name, markPrefix)
}

// find returns nil if the host has no account with the name.
func (a account) find() (*user.User, error) {
	u, err := user.Lookup(a.name)
	switch {
	case errors.As(err, new(user.UnknownUserError)):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("find the account %q: %w", a.name, err)
	case u.Name != a.mark || u.Uid != a.idText() || u.Gid != a.idText():
		return nil, a.collision("an account with this name that rc has not created for you")
	}
	return u, nil
}

// hasGroup is false while useradd runs, and after a crash of it: it writes the account first.
func (a account) hasGroup() bool {
	_, err := user.LookupGroupId(a.idText())
	return err == nil
}

func (a account) idText() string { return strconv.FormatUint(uint64(a.id), 10) }

func (a account) collision(other string) error {
	return fmt.Errorf("your jobs need the account %q with the ID %d, but the host has %s; ask its administrator to remove that, or use a token with another name",
		a.name, a.id, other)
}

// checkUnused returns an error if another user or group has the name or the ID. useradd checks that too, also in
// databases that a build without cgo cannot read, but its message does not name the other one.
func (a account) checkUnused() error {
	if u, err := user.LookupId(a.idText()); err == nil {
		return a.collision(fmt.Sprintf("the account %q with this ID", u.Username))
	}
	if g, err := user.LookupGroupId(a.idText()); err == nil {
		return a.collision(fmt.Sprintf("the group %q with this ID", g.Name))
	}
	if _, err := user.LookupGroup(a.name); err == nil {
		return a.collision("a group with this name")
	}
	return nil
}

func (a account) create() (*user.User, error) {
	creating.Lock()
	defer creating.Unlock()
	switch u, err := a.find(); {
	case err != nil:
		return nil, err
	case u != nil:
		return u, a.ensureGroup()
	}
	failure := a.checkUnused()
	if failure == nil {
		failure = a.add()
	}
	u, err := a.find() // also after a failure: another agent on this machine may have been faster
	switch {
	case u != nil || err != nil:
		return u, err
	case failure != nil:
		return nil, failure
	}
	return nil, fmt.Errorf("useradd has created the account %q, but the host does not list it; ask its administrator to check /etc/nsswitch.conf", a.name)
}

// add creates the account and its group, without a password. As a system account, it has no password aging, no
// mailbox and no subordinate IDs. With its ID, a record in lastlog would make that file 500 GB long.
func (a account) add() error {
	shell := "/bin/bash"
	if _, err := os.Stat(shell); err != nil {
		shell = "/bin/sh"
	}
	id := a.idText()
	return a.run("create", "useradd", "--system", "--no-log-init", "--no-create-home", "--user-group", "--uid", id,
		"--key", "SYS_UID_MAX="+id, "--key", "SYS_GID_MIN="+id, "--key", "SYS_GID_MAX="+id, // the group has no flag for its ID
		"--shell", shell, "--comment", a.mark, a.name)
}

// ensureGroup completes an account whose creation was interrupted.
func (a account) ensureGroup() error {
	if a.hasGroup() {
		return nil
	}
	if err := a.run("create", "groupadd", "--system", "--gid", a.idText(), a.name); err != nil && !a.hasGroup() { // else another agent was faster
		return err
	}
	return nil
}

// run runs a program that changes the user database. action is the verb of its error.
func (a account) run(action, name string, args ...string) error {
	program, err := findProgram(name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"} // without the token of the agent
	cmd.WaitDelay = time.Second
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s the account %q: %s (%w); ask the administrator of the host to run: rcd agent doctor", action, a.name, strings.Join(strings.Fields(string(out)), " "), err)
	}
	return nil
}

// Check returns an error if the host lacks what Ensure needs to create and expire accounts.
func Check() error {
	for _, name := range []string{"useradd", "usermod"} {
		if _, err := findProgram(name); err != nil {
			return err
		}
	}
	if lacksShadow() {
		return errors.New("this host has no /etc/shadow, in which the agent expires its accounts to prevent direct logins; run: pwconv")
	}
	return nil
}

func findProgram(name string) (string, error) {
	for _, dir := range []string{"", "/usr/sbin/", "/sbin/"} {
		if path, err := exec.LookPath(dir + name); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("this host has no %s, with which the agent manages accounts; install the package passwd or shadow-utils", name)
}

// ensureHome creates a home directory that only the user can enter, unless the user has one.
func (a account) ensureHome(home string) error {
	info, err := os.Stat(home)
	if errors.Is(err, fs.ErrNotExist) {
		creating.Lock()
		failure := a.createHome(home)
		creating.Unlock()
		if info, err = os.Stat(home); err != nil && failure != nil { // else another job or agent was faster
			err = failure
		}
	}
	if err != nil && !isAbsent(home) {
		return fmt.Errorf("create the home directory of the account %q: %w; ask the administrator of the host to check its file server, or, if the account never had files there, to run: usermod --home %s/%[1]s %[1]s",
			a.name, err, LocalHomes)
	}
	if err != nil {
		return fmt.Errorf("create the home directory of the account %q: %w; ask the administrator of the host to repair that, or to choose a local one: useradd -D -b %s && usermod --home %[3]s/%[1]s %[1]s",
			a.name, err, LocalHomes)
	}
	if !info.IsDir() || info.Sys().(*syscall.Stat_t).Uid != a.id {
		return fmt.Errorf("%s is not a directory of the account %q; ask the administrator of the host to move it away", home, a.name)
	}
	return nil
}

// createHome fills a temporary directory and renames it. After a crash, useradd would leave a directory of root, which
// looks like one that rc has not created.
func (a account) createHome(home string) error {
	parent := filepath.Dir(home)
	if _, err := os.Stat(parent); errors.Is(err, fs.ErrNotExist) {
		if err := errors.Join(os.MkdirAll(parent, 0o755), os.Chmod(parent, 0o755)); err != nil { // whatever the umask is
			return err
		}
	}
	temp, err := os.MkdirTemp(parent, "."+a.name+"-")
	if err != nil {
		return err
	}
	if err = a.fill(temp); err == nil {
		err = os.Rename(temp, home)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(temp))
	}
	return durable.SyncDir(parent)
}

// fill copies the skeleton into a directory of root, and then gives both to the user.
func (a account) fill(dir string) error {
	if _, err := os.Stat(skeleton); err == nil {
		if err := os.CopyFS(dir, os.DirFS(skeleton)); err != nil {
			return err
		}
	}
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		return os.Lchown(path, int(a.id), int(a.id))
	})
	if err != nil {
		return err
	}
	return os.Lchown(dir, int(a.id), int(a.id)) // last: until then, the user cannot replace a directory by a link
}
