package tunnel

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/auth/sshkey"
	"rcd/internal/net/localsock"
	"rcd/model"
	"rcd/wire"
)

// Exit codes of SSHD.
const (
	exitFailed = 1
	exitNoSSHD = 127
)

const (
	keyTimeout = time.Minute // for the first line of a client
	maxKey     = 1 << 10     // length of this line in bytes
	// privsepDir is a directory that sshd requires if it runs as root. The service of the system creates
	// it, but may not run.
	privsepDir = "/run/sshd"
)

// SSHD is the command "rcd sshd", an SSH server for a hold. It prints a wire.SSHServer, and then serves
// clients on an abstract Unix socket until it is killed. It returns the exit code after an error.
//
// The first line of a client is its public key, with which it must then log in. Only processes of the same
// user can connect, and rcd forward is one for each client that the cluster lets into the hold. For each
// client, sshd runs with its files in memory, so that nothing is left on the host.
func SSHD() int {
	fail := func(code int, format string, args ...any) int {
		fmt.Fprintf(os.Stderr, format+"\n", args...)
		return code
	}
	program, err := findSSHD()
	if err != nil {
		return fail(exitNoSSHD, "this host has no sshd; ask its administrator to install the package openssh-server")
	}
	account, err := user.Current()
	if err != nil {
		return fail(exitFailed, "find the account of the job, which sshd requires: %v", err)
	}
	if os.Geteuid() == 0 {
		if shadow, _ := os.ReadFile("/etc/shadow"); bytes.Contains(append([]byte("\n"), shadow...), []byte("\n"+account.Username+":!")) {
			return fail(exitFailed, "sshd accepts no logins for the locked account %s; run usermod -p '*' %[1]s on the host, or run jobs as another user", account.Username)
		}
		if err := os.Mkdir(privsepDir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
			return fail(exitFailed, "create the directory of sshd: %v", err)
		}
	}
	private, public, err := sshkey.New()
	if err != nil {
		return fail(exitFailed, "%v", err)
	}
	hostKey, err := memoryFile("host key", private)
	if err != nil {
		return fail(exitFailed, "%v", err)
	}
	defer hostKey.Close()
	name := "rc-ssh-" + rand.Text()
	l, err := net.Listen("unix", "@"+name)
	if err != nil {
		return fail(exitFailed, "%v", err)
	}
	defer l.Close()
	if err := json.NewEncoder(os.Stdout).Encode(wire.SSHServer{Socket: name, HostKey: public, User: account.Username}); err != nil {
		return fail(exitFailed, "%v", err)
	}
	s := &sshServer{program: program, hostKey: pathOf(hostKey), sessions: sessionConfig(loginShell(account))}
	for {
		conn, err := l.Accept()
		if err != nil {
			return fail(exitFailed, "%v", err)
		}
		go func() {
			if err := s.serve(conn.(*net.UnixConn)); err != nil {
				fmt.Fprintln(os.Stderr, "ssh connection:", err)
			}
		}()
	}
}

// findSSHD returns the absolute path of sshd, which often is not in the PATH of users.
func findSSHD() (string, error) {
	if path, err := exec.LookPath("sshd"); err == nil {
		return filepath.Abs(path)
	}
	for _, dir := range []string{"/usr/sbin", "/usr/local/sbin", "/sbin", "/run/current-system/sw/bin"} {
		if path, err := exec.LookPath(filepath.Join(dir, "sshd")); err == nil {
			return path, nil
		}
	}
	return "", exec.ErrNotFound
}

type sshServer struct {
	program  string
	hostKey  string // path
	sessions string // see sessionConfig
}

// serve runs sshd for one client until the connection ends. Processes that the client leaves running
// continue.
func (s *sshServer) serve(conn *net.UnixConn) error {
	defer conn.Close()
	if _, err := localsock.CheckPeer(conn); err != nil {
		return err
	}
	key, err := readKey(conn)
	if err != nil {
		return err
	}
	keys, err := memoryFile("authorized keys", []byte(key+"\n"))
	if err != nil {
		return err
	}
	defer keys.Close()
	config, err := memoryFile("sshd_config", []byte(s.config(pathOf(keys))))
	if err != nil {
		return err
	}
	defer config.Close()
	socket, err := conn.File()
	if err != nil {
		return err
	}
	defer socket.Close()
	conn.Close() // sshd has the last copy, so that the client notices its end
	cmd := exec.Command(s.program, "-i", "-e", "-f", pathOf(config))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = socket, socket, os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	socket.Close()
	_ = cmd.Wait() // sshd has printed its errors
	return nil
}

// readKey reads the first line, and no byte after it.
func readKey(conn net.Conn) (string, error) {
	if err := conn.SetReadDeadline(time.Now().Add(keyTimeout)); err != nil {
		return "", err
	}
	var line []byte
	for b := make([]byte, 1); len(line) < maxKey; line = append(line, b[0]) {
		if _, err := io.ReadFull(conn, b); err != nil {
			return "", fmt.Errorf("read the key of a client: %w", err)
		}
		if b[0] == '\n' {
			break
		}
	}
	if !sshkey.Valid(string(line)) {
		return "", errors.New("the client has sent no valid key")
	}
	return string(line), conn.SetReadDeadline(time.Time{})
}

// config returns the configuration of sshd. Without StrictModes, the keys can be in memory. PAM could move
// sessions out of the cgroup of the job.
func (s *sshServer) config(keys string) string {
	return strings.Join([]string{
		"HostKey " + s.hostKey,
		"AuthorizedKeysFile " + keys,
		"AuthenticationMethods publickey",
		"PasswordAuthentication no",
		"PermitRootLogin prohibit-password",
		"StrictModes no",
		"UsePAM no",
		"UseDNS no",
		"PidFile none",
		"PrintMotd no",
		"PrintLastLog no",
		"MaxSessions 100",
		"AcceptEnv LC_* COLORTERM " + model.SSHCwdEnv + " " + model.SSHVenvEnv + " " + model.SSHUmaskEnv + " " + model.SSHPrivateGroupEnv,
		s.sessions,
	}, "\n") + "\n"
}

// memoryFile returns a file that exists only while this process has it open.
func memoryFile(name string, data []byte) (*os.File, error) {
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create a file in memory: %w", err)
	}
	f := os.NewFile(uintptr(fd), name)
	_, err = f.Write(data)
	if err = cmp.Or(err, f.Chmod(0o600)); err != nil {
		f.Close()
		return nil, fmt.Errorf("write a file in memory: %w", err)
	}
	return f, nil
}

// pathOf returns a path with which other processes of the same user can open a file of this process.
func pathOf(f *os.File) string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), f.Fd()) }
