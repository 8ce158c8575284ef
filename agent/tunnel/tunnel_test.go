package tunnel

import (
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"rcd/internal/net/httpstream"
)

// client returns a client of Serve for the ports of these processes.
func client(t *testing.T, pids map[int]bool) *http.ClientConn {
	t.Helper()
	near, far := net.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		Serve(far, func() (map[int]bool, error) { return pids, nil })
	}()
	c, err := httpstream.NewClient(t.Context(), near)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(); <-done })
	return c
}

// greet accepts connections and sends a text to each.
func greet(t *testing.T, network, address, text string) (port string) {
	t.Helper()
	l, err := net.Listen(network, address)
	if err != nil {
		t.Skipf("cannot listen on %s: %v", address, err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, text)
			conn.Close()
		}
	}()
	t.Cleanup(func() { l.Close(); <-done })
	_, port, _ = net.SplitHostPort(l.Addr().String())
	return port
}

func TestOnlyPortsOfTheJobCanBeUsed(t *testing.T) {
	own := client(t, map[int]bool{os.Getpid(): true})
	foreign := client(t, map[int]bool{os.Getppid(): true})
	for _, address := range []string{"127.0.0.1:0", "127.1.2.3:0", "0.0.0.0:0", "[::1]:0", "[::]:0"} {
		t.Run(address, func(t *testing.T) {
			port := greet(t, "tcp", address, "hello")
			s, err := httpstream.Connect(t.Context(), own, "/port/"+port)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			if text, err := io.ReadAll(s); string(text) != "hello" || err != nil {
				t.Errorf("%q, %v", text, err)
			}
			_, err = httpstream.Connect(t.Context(), foreign, "/port/"+port)
			if refused, ok := errors.AsType[*httpstream.StatusError](err); !ok || refused.Status != http.StatusForbidden {
				t.Errorf("a port of another process: %v", err)
			}
			var ports []uint16
			text, err := httpstream.Get(t.Context(), own, "/ports")
			if err != nil || json.Unmarshal(text, &ports) != nil {
				t.Fatalf("%s, %v", text, err)
			}
			if number, _ := strconv.Atoi(port); !slices.Contains(ports, uint16(number)) {
				t.Errorf("port %s is missing in %v", port, ports)
			}
		})
	}
	_, err := httpstream.Connect(t.Context(), own, "/port/1")
	if refused, ok := errors.AsType[*httpstream.StatusError](err); !ok || refused.Status != http.StatusNotFound {
		t.Errorf("a port without a server: %v", err)
	}
}

func TestListenersOfTheKernelAreParsed(t *testing.T) {
	const table = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 4711 1 0000000000000000 100 0 0 10 0
   1: 0100007F:1F90 0100007F:C350 01 00000000:00000000 00:00000000 00000000  1000        0 4712 1 0000000000000000 100 0 0 10 0
   2: 00000000000000000000000001000000:0016 00000000000000000000000000000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 4713 1
   3: broken
`
	if binaryIsBigEndian() {
		t.Skip("the table is that of a little-endian machine")
	}
	var got []string
	for _, l := range parseListeners(table) {
		got = append(got, l.address.String()+" "+l.inode)
	}
	if want := []string{"127.0.0.1:8080 4711", "[::1]:22 4713"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func binaryIsBigEndian() bool {
	address, _ := parseAddress("7F000001:0001")
	return address.Addr().IsLoopback()
}

// sshd must accept the configuration, whatever the environment of the job contains.
func TestSSHDReadsTheConfiguration(t *testing.T) {
	program, err := findSSHD()
	if err != nil {
		t.Skip("sshd is not installed: install the package openssh-server to run this test")
	}
	if os.Geteuid() == 0 {
		if err := os.MkdirAll(privsepDir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	key := filepath.Join(t.TempDir(), "key")
	if out, err := exec.Command("ssh-keygen", "-q", "-N", "", "-f", key).CombinedOutput(); err != nil {
		t.Fatalf("ssh-keygen: %v\n%s", err, out)
	}
	t.Setenv("RC_JOB_ID", "j-1")
	t.Setenv("RC_JOB_MARK", "MARK")
	t.Setenv("QUOTED", `{"a":1}`)
	for shell, forced := range map[string]bool{"/bin/sh": true, "": true, "/usr/sbin/nologin": false, "/bin/false": false} {
		s := &sshServer{hostKey: key, sessions: sessionConfig(shell)}
		config, err := memoryFile("sshd_config", []byte(s.config("/nonexistent")))
		if err != nil {
			t.Fatal(err)
		}
		defer config.Close()
		out, err := exec.Command(program, "-T", "-f", pathOf(config)).CombinedOutput()
		if err != nil {
			t.Fatalf("sshd -T: %v\n%s", err, out)
		}
		if text := string(out); !strings.Contains(text, "setenv RC_JOB_ID=j-1\nsetenv RC_JOB_MARK=MARK\n") || strings.Contains(text, SessionCommand) != forced {
			t.Errorf("with the shell %q:\n%s", shell, out)
		}
	}
}
