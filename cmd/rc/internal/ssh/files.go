package ssh

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/auth/login"
	"rcd/internal/auth/sshkey"
	"rcd/internal/disk/durable"
	"rcd/internal/disk/filelock"
	"rcd/wire"
)

// Files are the files of rc for ssh, beside its logins:
//
//	id_ecdsa      the key with which ssh logs in, and id_ecdsa.pub
//	known_hosts   the keys of the SSH servers, with ACCOUNT@HOST as a comment
//	accounts      the same accounts, as a configuration of ssh
//	config        the configuration for all hosts of sshHosts, which ~/.ssh/config includes
//
// Several rc can use them at the same time.
type Files struct {
	Dir     string
	program string // the start of the commands in the configuration
}

// NewFiles returns the files of the user.
func NewFiles(env func(string) string) (*Files, error) {
	path := login.ConfigPath(env)
	if path == "" {
		return nil, errors.New("cannot save the SSH configuration: set HOME or RC_CONFIG")
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	program := sshProgram(self, env("RC_CONFIG"))
	return &Files{filepath.Join(filepath.Dir(path), "ssh"), strings.ReplaceAll(program, "%", "%%")}, nil
}

func (f *Files) Path(name string) string { return filepath.Join(f.Dir, name) }

// change calls write while no other rc changes the files.
func (f *Files) change(write func() error) error {
	if err := os.MkdirAll(f.Dir, 0o700); err != nil {
		return err
	}
	lock, err := openLock(f.Dir)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	if err := filelock.Wait(lock); err != nil {
		return fmt.Errorf("lock %s: %w", f.Dir, err)
	}
	return write()
}

// Key returns the public key with which ssh logs in, and creates the key at the first call.
func (f *Files) Key() (public string, err error) {
	err = f.change(func() error {
		text, err := os.ReadFile(f.Path("id_ecdsa.pub"))
		if public = strings.TrimSpace(string(text)); err == nil || !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		var private []byte
		if private, public, err = sshkey.New(); err != nil {
			return err
		}
		if err := durable.WriteFile(f.Path("id_ecdsa"), private, 0o600); err != nil {
			return err
		}
		return durable.WriteFile(f.Path("id_ecdsa.pub"), []byte(public+"\n"), 0o600)
	})
	return public, err
}

// maxKnownHosts is how many hosts the files contain.
const maxKnownHosts = 200

// Remember writes the key and the account of an SSH server, so that ssh connects without a question.
func (f *Files) Remember(host string, server wire.SSHServer) error {
	if !sshkey.Valid(server.HostKey) || strings.ContainsFunc(server.User, func(r rune) bool { return r <= ' ' || r == '"' }) {
		return fmt.Errorf("the SSH server of %s has sent an invalid key or account", host)
	}
	// ssh converts the name to lower case for known_hosts, but not for its configuration.
	known := strings.ToLower(host)
	line := known + " " + server.HostKey + " " + server.User + "@" + host
	return f.change(func() error {
		text, err := os.ReadFile(f.Path("known_hosts"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		if slices.Contains(lines, line) {
			return nil
		}
		lines = slices.DeleteFunc(lines, func(l string) bool { return l == "" || strings.HasPrefix(l, known+" ") })
		lines = append(lines[max(0, len(lines)-maxKnownHosts+1):], line)
		var accounts bytes.Buffer
		for _, l := range lines {
			account := l[strings.LastIndex(l, " ")+1:]
			if at := strings.LastIndex(account, "@"); at > 0 { // the account can contain another one
				fmt.Fprintf(&accounts, "Host %s\n    User %s\n", account[at+1:], account[:at])
			}
		}
		if err := durable.WriteFile(f.Path("accounts"), accounts.Bytes(), 0o600); err != nil {
			return err
		}
		return durable.WriteFile(f.Path("known_hosts"), []byte(strings.Join(lines, "\n")+"\n"), 0o600)
	})
}

// Options returns the options of ssh for the hosts. flags are added to the command that connects.
func (f *Files) Options(flags string) []string {
	return []string{
		"ProxyCommand=" + f.program + " ssh " + strings.TrimLeft(flags+" --connect "+sshHostName, " "),
		"IdentityFile=" + sshPath(f.Path("id_ecdsa")),
		"IdentitiesOnly=yes",
		"UserKnownHostsFile=" + sshPath(f.Path("known_hosts")),
		"StrictHostKeyChecking=yes",
		"CheckHostIP=no",
		"Port=22",
	}
}

// sshPath returns a path for a configuration of ssh.
func sshPath(path string) string {
	return `"` + strings.ReplaceAll(filepath.ToSlash(path), "%", "%%") + `"`
}

// Configure writes the configuration for the hosts of rc, and includes it in that of the user, whose path it
// returns. added is false if it was included before. The error is a *NotIncludedError if only the user can
// include it.
func (f *Files) Configure() (path string, added bool, err error) {
	if strings.Contains(f.program, `"`) { // only on Windows: the configuration cannot contain quotes in quotes
		return "", false, fmt.Errorf("ssh cannot start %s: move rc to a directory without spaces in its path", f.program)
	}
	if _, err := f.Key(); err != nil { // VS Code reads it before it connects
		return "", false, err
	}
	if err := f.writeConfig(); err != nil {
		return "", false, err
	}
	own, err := userConfig()
	if err != nil {
		return "", false, err
	}
	added, err = own.include(f.Path("config"))
	return own.path(), added, err
}

// writeConfig writes the configuration for the hosts of rc. The patterns also match hosts of the user, so
// every option depends on the answer of rc; see Files.Claims.
func (f *Files) writeConfig() error {
	text := "# Written by rc ssh --config. When ssh starts, rc checks that the host is a hold, a job or a\n" +
		"# device, and finds out its account and its key.\n" +
		fmt.Sprintf("Match originalhost %s exec \"%s ssh --match %s\"\n", strings.Join(sshHosts[:], ","), f.program, sshHostName)
	for _, o := range append(f.Options(""), "Include="+sshPath(f.Path("accounts"))) {
		name, value, _ := strings.Cut(o, "=")
		text += "    " + name + " " + value + "\n"
	}
	return f.change(func() error { return durable.WriteFile(f.Path("config"), []byte(text), 0o600) })
}

// Upgrade replaces a configuration of an earlier build, which applies to every host that matches the patterns.
func (f *Files) Upgrade() {
	if text, err := os.ReadFile(f.Path("config")); err == nil && bytes.Contains(text, []byte(" ssh --prepare ")) {
		_ = f.writeConfig() // the old one still works
	}
}

const (
	HostPrefix  = "rc-"
	HostContext = "--" // between a context and the name
)

// sshHosts are the patterns of the host names that Host returns.
var sshHosts = [...]string{"rc-j-*", "rc-*.*", "rc-*--*"}

// Host returns the host name of ssh for a hold, job or device. It contains the context if the command
// line has selected one.
func Host(conf login.Config, name string) string {
	host := strings.ReplaceAll(name, ":", ".")
	if conf.From.Context == "--context" {
		host = conf.Context + HostContext + host
	}
	return HostPrefix + host
}
