package tunnel

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/jobenv/hostenv"
	"rcd/model"
)

// SessionCommand is the argument of rcd for Session.
const SessionCommand = "ssh-session"

// ClientPlaceEnv is set for SSHD if commands start in the directory and the virtual environment of their client:
// in a hold whose jobs run as their submitter.
const ClientPlaceEnv = "RC_SSH_CLIENT_PLACE"

// ClientUmaskEnv is set for SSHD if commands use the umask of their client: in the submitter's own
// account.
const ClientUmaskEnv = "RC_SSH_CLIENT_UMASK"

// SharedGroupEnv is set with ClientUmaskEnv if the account shares its primary group.
const SharedGroupEnv = "RC_SSH_SHARED_GROUP"

// internalSFTP is the command of a session for scp and sftp.
const internalSFTP = "internal-sftp"

// sessionConfig returns the lines with which sshd starts each session by Session. sshd itself can set no
// directory, at most 1,000 variables, and in some versions none with quotes or line breaks. It runs the
// command with the shell of the account. Without a shell, it can only copy files.
//
// The paths in /proc need no quotes, and stay valid after an upgrade of rcd.
func sessionConfig(shell string) string {
	self := fmt.Sprint("/proc/", os.Getpid())
	// The agent finds the processes of a job by its marks. With SHLVL, the bash that runs the command does
	// not read .bashrc, which that of the session does.
	config := fmt.Sprintf("SetEnv %s=%s %s=%s SHLVL=1\nSubsystem sftp %s", proc.JobIDName, os.Getenv(proc.JobIDName), proc.JobMarkName, os.Getenv(proc.JobMarkName), internalSFTP)
	if name := filepath.Base(shell); name == "nologin" || name == "false" {
		return config
	}
	return fmt.Sprintf("%s\nForceCommand exec %s/exe %s %[2]s", config, self, SessionCommand)
}

// loginShell returns the shell of an account, as far as /etc/passwd or the agent know it.
func loginShell(account *user.User) string {
	passwd, _ := os.ReadFile("/etc/passwd")
	for line := range strings.Lines(string(passwd)) {
		if fields := strings.Split(strings.TrimSpace(line), ":"); fields[0] == account.Username {
			return fields[len(fields)-1]
		}
	}
	return os.Getenv("SHELL")
}

// Session is the command with which sshd starts a session. server is the directory of SSHD in /proc. Session
// changes to the environment and directory of that process, which are those of each command in the hold or
// job, and replaces itself by what the client has requested. It returns the exit code after an error.
func Session(server string) int {
	err := startSession(server)
	fmt.Fprintln(os.Stderr, "rc:", err)
	return exitFailed
}

func startSession(server string) error {
	command, shell := os.Getenv("SSH_ORIGINAL_COMMAND"), cmp.Or(os.Getenv("SHELL"), "/bin/sh")
	home := os.Getenv("HOME")
	if err := enterJob(server); err != nil {
		return fmt.Errorf("enter the hold or job: %w", err)
	}
	terminal := os.Getenv("SSH_TTY") != ""
	if !terminal && slices.Contains([]string{"", "sh", "bash"}, command) { // how VS Code sends its script
		if err := selectEditorServers(os.Getenv("HOME"), os.Getenv(proc.JobMarkName), editorTurn, leaseProcesses); err != nil {
			fmt.Fprintln(os.Stderr, "rc: warning: VS Code may use the server of another hold:", err)
		}
	}
	if os.Getenv(ClientPlaceEnv) != "" {
		enterClientPlace(os.Getenv(model.SSHCwdEnv), os.Getenv(model.SSHVenvEnv))
	}
	if mask, ok := sessionUmask(server); ok {
		unix.Umask(mask)
	}
	for _, name := range []string{JobsEnv, ClientPlaceEnv, ClientUmaskEnv, SharedGroupEnv, model.SSHCwdEnv, model.SSHVenvEnv, model.SSHUmaskEnv, model.SSHPrivateGroupEnv} {
		_ = os.Unsetenv(name)
	}
	argv := []string{shell}
	switch {
	case strings.TrimSpace(command) == internalSFTP:
		program, err := findSFTPServer()
		if err != nil {
			return err
		}
		// scp sends ~/file as a relative path. Without a home, the directory of the job remains.
		_ = os.Chdir(cmp.Or(os.Getenv(hostenv.MirrorHomeEnv), home))
		argv = []string{program}
	case command != "":
		argv = append(argv, "-c", command)
	case terminal && filepath.Base(shell) == "sh":
		// As rc exec --tty. Neither starts a login shell, whose profile would replace the PATH of the job.
		if bash, err := exec.LookPath("bash"); err == nil {
			argv = []string{bash}
		}
	}
	return fmt.Errorf("start %s: %w", argv[0], unix.Exec(argv[0], argv, os.Environ()))
}

// enterJob gives this process the environment and the directory of the server. It keeps the variables that
// describe the connection.
func enterJob(server string) error {
	entries, err := os.ReadFile(server + "/environ")
	if err != nil {
		return err
	}
	for _, name := range []string{"SSH_ORIGINAL_COMMAND", "SHLVL", "PWD", "OLDPWD", "_"} {
		_ = os.Unsetenv(name)
	}
	for entry := range strings.SplitSeq(strings.TrimSuffix(string(entries), "\x00"), "\x00") {
		name, value, _ := strings.Cut(entry, "=")
		if os.Getenv(name) != "" && (name == "TERM" || strings.HasPrefix(name, "SSH_")) {
			continue
		}
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	// The job may have replaced its directory.
	if dir, err := os.Readlink(server + "/cwd"); err == nil && os.Chdir(strings.TrimSuffix(dir, " (deleted)")) == nil {
		return nil
	}
	return os.Chdir(server + "/cwd")
}

// sessionUmask returns the client's umask if it applies. Otherwise it returns the server's, to which
// sshd has added 022. Plain ssh and editors send none.
func sessionUmask(server string) (mask int, ok bool) {
	own := model.Umask(os.Getenv(model.SSHUmaskEnv)).InAccount(os.Getenv(model.SSHPrivateGroupEnv) == "true", os.Getenv(SharedGroupEnv) != "")
	if mask, ok = own.Bits(); ok && os.Getenv(ClientUmaskEnv) != "" {
		return mask & 0o077, true // as for jobs
	}
	status, _ := os.ReadFile(server + "/status")
	_, value, _ := strings.Cut(string(status), "\nUmask:")
	_, err := fmt.Sscanf(value, "%o", &mask)
	return mask, err == nil
}

// enterClientPlace uses the directory and the virtual environment of the client, as far as the host has them.
func enterClientPlace(dir, venv string) {
	if dir != "" && os.Chdir(dir) != nil {
		fmt.Fprintf(os.Stderr, "rc: directory %s is not accessible on the host; the session starts in %s\n", dir, os.Getenv("HOME"))
	}
	if bin := filepath.Join(venv, "bin"); venv != "" && unix.Access(bin+"/", unix.X_OK) == nil {
		_ = os.Setenv("PATH", bin+string(filepath.ListSeparator)+os.Getenv("PATH"))
	}
}

// findSFTPServer returns the path of the program that distributions install with sshd.
func findSFTPServer() (string, error) {
	dirs := []string{"/usr/lib/openssh", "/usr/libexec/openssh", "/usr/lib/ssh", "/usr/libexec/ssh", "/usr/lib/misc", "/usr/libexec"}
	if sshd, err := findSSHD(); err == nil { // built from source, or of NixOS
		if sshd, err = filepath.EvalSymlinks(sshd); err == nil {
			dirs = append(dirs, filepath.Join(sshd, "../../libexec"))
		}
	}
	for _, dir := range dirs {
		if path, err := exec.LookPath(filepath.Join(dir, "sftp-server")); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("this host has no sftp-server in %s; ask its administrator to install the package openssh-sftp-server, or use scp -O", strings.Join(dirs, ", "))
}
