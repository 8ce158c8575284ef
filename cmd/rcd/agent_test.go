package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rcd/internal/testing/await"
)

// testTimeout is longer than any machine needs.
const testTimeout = 60 * time.Second

// supervised is an rcd process and the socket for its notifications.
type supervised struct {
	t    *testing.T
	cmd  *exec.Cmd
	conn *net.UnixConn

	mu  sync.Mutex // guards log
	log bytes.Buffer
}

func (s *supervised) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(p)
}

func (s *supervised) text() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.String()
}

// supervise starts the test binary as rcd, optionally with another program (under), and stops it at
// the end of the test.
func supervise(t *testing.T, under string, env []string, args ...string) *supervised {
	t.Helper()
	dir := t.TempDir()
	socket, rcd := filepath.Join(dir, "notify"), filepath.Join(dir, "rcd")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(self, rcd); err != nil { // the name counts: see TestMain
		t.Fatal(err)
	}
	argv := append([]string{rcd}, args...)
	if under != "" {
		argv = append([]string{under}, argv...)
	}
	s := &supervised{t: t, conn: conn, cmd: exec.Command(argv[0], argv[1:]...)}
	s.cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "NOTIFY_SOCKET=" + socket, "WATCHDOG_USEC=600000"}, env...)
	s.cmd.Stdout, s.cmd.Stderr = s, s
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if s.cmd.ProcessState == nil {
			_ = s.cmd.Process.Kill()
			_ = s.cmd.Wait()
		}
		conn.Close()
		if t.Failed() {
			t.Log(s.text())
		}
	})
	return s
}

// logs waits for text in the log.
func (s *supervised) logs(text string) {
	s.t.Helper()
	await.True(s.t, "in the log: "+text, func() bool { return strings.Contains(s.text(), text) })
}

// notified waits for a notification that contains text, and returns it.
func (s *supervised) notified(text string) string {
	s.t.Helper()
	if err := s.conn.SetReadDeadline(time.Now().Add(testTimeout)); err != nil {
		s.t.Fatal(err)
	}
	buf := make([]byte, 4096)
	for {
		n, err := s.conn.Read(buf)
		if err != nil {
			s.t.Fatalf("no notification with %s: %v", text, err)
		}
		if got := string(buf[:n]); strings.Contains(got, text) {
			return got
		}
	}
}

// ends sends a signal and waits for the end of the process.
func (s *supervised) ends(sig syscall.Signal) error {
	s.t.Helper()
	if err := s.cmd.Process.Signal(sig); err != nil {
		s.t.Fatal(err)
	}
	s.notified("STOPPING=1")
	return s.cmd.Wait()
}

func writeConfig(t *testing.T, path, format string, args ...any) {
	t.Helper()
	if err := os.WriteFile(path, fmt.Appendf(nil, format, args...), 0o600); err != nil {
		t.Fatal(err)
	}
}

var exampleConfig = fmt.Sprintf("run_as: %d\nca_pin: \"%064d\"\n", os.Getuid(), 1) + "controllers: [127.0.0.1:1]\nhost: %s\ndata_dir: %q\ntoken: %s\ndevices: [gpu0]\nkill_grace: %s\n"

func TestAgentNotifiesTheServiceManagerAndReloads(t *testing.T) {
	dir := t.TempDir()
	path, data := filepath.Join(dir, "agent.yaml"), filepath.Join(dir, "data")
	writeConfig(t, path, exampleConfig, "box", data, "s3cret", "10s")
	s := supervise(t, "", nil, "agent", "--config", path)
	s.notified("READY=1")
	if got := s.notified("STATUS="); got != "STATUS=0 jobs on 0 of 1 devices\nWATCHDOG=1" {
		t.Errorf("status %q", got)
	}
	for range 3 { // the watchdog notifications continue
		s.notified("WATCHDOG=1")
	}
	reload := func() {
		t.Helper()
		if err := s.cmd.Process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		if got := s.notified("RELOADING=1"); !strings.Contains(got, "MONOTONIC_USEC=") {
			t.Errorf("notification %q", got)
		}
		s.notified("READY=1")
	}
	writeConfig(t, path, exampleConfig, "other", data, "n3w", "20s")
	reload()
	s.logs("key=kill_grace from=10s to=20s")
	s.logs("key=host from=box to=other")
	s.logs("key=token")
	writeConfig(t, path, "controllers: [127.0.0.1:1]\nkill_grase: 20s\ndevices: [gpu0]\n")
	reload()
	s.logs("invalid configuration; the previous one remains active")
	s.logs(path + ":2: ")
	if strings.Contains(s.text(), "n3w") || strings.Contains(s.text(), "s3cret") {
		t.Error("the log has a token")
	}
	if err := s.ends(syscall.SIGTERM); err != nil {
		t.Errorf("after SIGTERM: %v", err)
	}
}

func TestAgentReloadsUnderNohup(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "agent.yaml")
	writeConfig(t, path, exampleConfig, "nohup", filepath.Join(dir, "data"), "s3cret", "10s")
	nohup, err := exec.LookPath("nohup")
	if err != nil {
		t.Skip("nohup is not installed: install coreutils to see that an agent under it reloads")
	}
	s := supervise(t, nohup, nil, "agent", "--config", path)
	s.notified("READY=1")
	if err := s.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	s.notified("RELOADING=1")
	s.notified("READY=1")
	if err := s.ends(syscall.SIGINT); err != nil {
		t.Errorf("after SIGINT: %v", err)
	}
}

func TestControllerNotifiesTheServiceManager(t *testing.T) {
	dir := t.TempDir()
	s := supervise(t, "", []string{"RC_TOKENS=a:admin,w:worker", "RCD_CLUSTER_KEY=a-key-of-sufficient-length-0123456789"},
		"serve", "--data", filepath.Join(dir, "c1"), "--id", "c1", "--listen", "127.0.0.1:0", "--plain-http", "127.0.0.1:0", "--bootstrap-expect", "1")
	s.notified("READY=1")
	if err := s.ends(syscall.SIGTERM); err != nil {
		t.Errorf("after SIGTERM: %v", err)
	}
}

func TestOtherUsersCannotReadTheFilesOfAController(t *testing.T) {
	dir := t.TempDir() // mode 0755, as after mkdir
	s := supervise(t, "", []string{"RC_TOKENS=a:admin,w:worker", "RCD_CLUSTER_KEY=a-key-of-sufficient-length-0123456789"},
		"serve", "--data", dir, "--id", "c1", "--listen", "127.0.0.1:0", "--plain-http", "127.0.0.1:0", "--bootstrap-expect", "1")
	s.notified("READY=1")
	_ = s.cmd.Process.Kill() // it would create and move files during the search
	_ = s.cmd.Wait()
	files := 0
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		info, err := entry.Info()
		if files++; err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		return err
	})
	if err != nil || files < 3 {
		t.Errorf("%d files, %v", files, err)
	}
}
