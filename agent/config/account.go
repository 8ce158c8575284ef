package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/model"
)

// Account is a user whose identity jobs or scripts use.
type Account struct {
	Name  string // "" if the user database has no entry for the agent's own user
	Home  string
	Shell string
	User  *proc.User // nil: the agent's own user
	// PerUser: this is no account, but the entry of Config.Accounts for RunAsPerUser.
	PerUser bool
}

// nobody is the ID of a user who has only the access that every user has.
const nobody = 65534

// RunAsSubmitter is the value of run_as for jobs that run as the account with the name of their
// submitter.
const RunAsSubmitter = "submitter"

// DeviceRunAs returns the value of run_as for a device, a part or a slot, or "".
func (c *Config) DeviceRunAs(device string) string {
	if model.IsSlot(device) {
		runAs, _ := c.SlotRunAs()
		return runAs
	}
	if d := find(c.Devices, c.Card(device)); d != nil && d.RunAs != "" {
		return d.RunAs
	}
	return c.RunAs
}

// Accounts returns the accounts for the jobs of all devices, by run_as. It returns ErrInvalid if
// the jobs of a device cannot run. Then the agent must not start. The entries for RunAsSubmitter and
// RunAsPerUser have the access that every user has.
func (c *Config) Accounts() (map[string]Account, error) {
	var names []string
	if c.RunAs != "" || c.Auto || len(c.Devices) == 0 && c.CPUSlots > 0 {
		names = append(names, c.RunAs)
	}
	for _, d := range c.Devices {
		names = append(names, cmp.Or(d.RunAs, c.RunAs))
	}
	accounts := map[string]Account{}
	for _, name := range names {
		if _, ok := accounts[name]; ok {
			continue
		}
		as, err := findAccount(name)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		accounts[name] = as
	}
	return accounts, nil
}

// findAccount returns the account that run_as names, by name or user ID.
func findAccount(runAs string) (Account, error) {
	uid := os.Getuid()
	if runAs == "" && uid == 0 {
		return Account{}, errors.New("run_as is not set, and jobs would run as root, like the agent; set run_as to per-user, to the user for jobs, or to root")
	}
	if runAs == "" || runAs == strconv.Itoa(uid) || runAs == "root" && uid == 0 {
		return OwnAccount(), nil
	}
	if runAs == RunAsSubmitter {
		return checked(Account{Name: "their submitters", User: &proc.User{UID: nobody, GID: nobody}})
	}
	u, err := user.Lookup(runAs)
	if err != nil && runAs == RunAsPerUser {
		return anyPerUser(err)
	}
	if err != nil {
		if byID, idErr := user.LookupId(runAs); idErr == nil {
			u, err = byID, nil
		}
	}
	if err != nil {
		return Account{}, fmt.Errorf("run_as: user %q not found on this host: %w; create the user, or change run_as", runAs, err)
	}
	if u.Uid == strconv.Itoa(uid) {
		return accountOf(u), nil
	}
	return otherAccount(u)
}

// otherAccount returns the account of another user than the agent's.
func otherAccount(u *user.User) (Account, error) {
	as := accountOf(u)
	groups, err := u.GroupIds()
	if err != nil {
		return Account{}, fmt.Errorf("run_as: find the groups of %s: %w", as.Name, err)
	}
	var ids []uint32
	for _, text := range slices.Concat([]string{u.Uid, u.Gid}, groups) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return Account{}, fmt.Errorf("run_as: find the groups of %s: %w", as.Name, err)
		}
		ids = append(ids, uint32(id))
	}
	as.User = &proc.User{UID: ids[0], GID: ids[1], Groups: ids[2:]}
	return checked(as)
}

// checked returns an error if the agent cannot run jobs with the account.
func checked(as Account) (Account, error) {
	if os.Getuid() != 0 {
		return Account{}, fmt.Errorf("run_as: only an agent that runs as root can run jobs as %s; start the agent as root, or remove run_as", as.Name)
	}
	if err := as.User.Do(func() error { return nil }); err != nil {
		return Account{}, fmt.Errorf("run_as: %w; the agent needs CAP_SETUID and CAP_SETGID", err)
	}
	return as, nil
}

// ErrNoAccount means that there is no account for the jobs of a submitter.
var ErrNoAccount = errors.New("jobs on this device run as their submitter")

// SubmitterAccount returns the account of a submitter, or ErrNoAccount. name is empty if the cluster
// has not verified it. The user database may be on another machine, so the call can take long.
func SubmitterAccount(name string) (Account, error) {
	if name == "" {
		return Account{}, fmt.Errorf("%w, whose name a token from RC_TOKENS does not prove; use a token of your own, see: rc login --help", ErrNoAccount)
	}
	u, err := user.Lookup(name)
	switch {
	case errors.As(err, new(user.UnknownUserError)):
		return Account{}, fmt.Errorf("%w, and its host has no account %q; ask its administrator to create it", ErrNoAccount, name)
	case err != nil:
		return Account{}, fmt.Errorf("find the account of the submitter: %w", err)
	case u.Uid == "0":
		return Account{}, fmt.Errorf("%w, and %q is root on its host; use a token with the name of another account", ErrNoAccount, name)
	}
	return otherAccount(u)
}

// OwnAccount returns the account of the agent itself.
func OwnAccount() Account {
	u, err := user.Current()
	if err != nil {
		// In a container, a user often has no entry in /etc/passwd.
		return Account{Name: os.Getenv("USER"), Home: os.Getenv("HOME"), Shell: defaultShell}
	}
	return accountOf(u)
}

func accountOf(u *user.User) Account {
	return Account{Name: u.Username, Home: u.HomeDir, Shell: loginShell(u.Username)}
}

const defaultShell = "/bin/sh"

// loginShell returns the shell of a user in /etc/passwd, which os/user does not provide. Users who
// cannot log in have the default shell.
func loginShell(name string) string {
	data, _ := os.ReadFile("/etc/passwd")
	for line := range strings.Lines(string(data)) {
		fields := strings.Split(strings.TrimSpace(line), ":")
		if fields[0] != name || len(fields) < 7 {
			continue
		}
		if shell := fields[6]; shell != "" && !slices.Contains([]string{"nologin", "false"}, filepath.Base(shell)) {
			return shell
		}
	}
	return defaultShell
}

// LocalAccounts returns the names of the accounts in /etc/passwd, except for system accounts.
func LocalAccounts() []string {
	const firstUser = 1000 // the default UID_MIN of useradd
	return passwdNames(func(uid uint64, _ string) bool { return uid >= firstUser && uid != nobody })
}

func passwdNames(matches func(uid uint64, comment string) bool) (names []string) {
	data, _ := os.ReadFile("/etc/passwd") // a host without the file has no local accounts
	for line := range strings.Lines(string(data)) {
		fields := strings.Split(line, ":")
		if len(fields) < 7 {
			continue
		}
		if uid, err := strconv.ParseUint(fields[2], 10, 32); err == nil && matches(uid, fields[4]) {
			names = append(names, fields[0])
		}
	}
	return names
}

// HomeDir returns the directory in which jobs start by default: "/" if the user cannot use the home
// directory.
func (u Account) HomeDir() string {
	if u.Home != "" && u.Access(unix.X_OK, u.Home+"/") == nil {
		return u.Home
	}
	return "/"
}

// Access returns nil if the user has the given access to a path, like access(2): unix.R_OK,
// unix.W_OK or unix.X_OK.
func (u Account) Access(access uint32, path string) error {
	return u.User.Do(func() error { return unix.Faccessat(unix.AT_FDCWD, path, access, unix.AT_EACCESS) })
}

// tokenReaders returns a notice for each user of jobs who can read the token in the configuration
// at path. root can read every file.
func (c *Config) tokenReaders(path string) (notices []string) {
	accounts, err := c.Accounts()
	if err != nil { // the agent does not start
		return nil
	}
	for _, u := range accounts {
		if u.User == nil && os.Getuid() == 0 || u.Access(unix.R_OK, path) != nil {
			continue
		}
		next := "run chmod 600 " + path
		if u.User == nil {
			next = "pass it in RC_TOKEN instead"
		}
		notices = append(notices, fmt.Sprintf("token can be read by jobs, which run as %s; %s", u.Name, next))
	}
	slices.Sort(notices)
	return notices
}
