package e2e

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/jepsen/addr"
)

// nginx starts nginx with the given http block, which must listen on addr, and waits until it
// responds.
func (c *Cluster) nginx(t *testing.T, addr, http string) {
	t.Helper()
	dir := t.TempDir()
	var temps strings.Builder
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		fmt.Fprintf(&temps, "%s_temp_path %s;\n", kind, filepath.Join(dir, kind))
	}
	config := fmt.Sprintf("daemon off; user root; pid %s/pid; error_log stderr; events {}\nhttp { access_log off;\n%s%s}\n", dir, &temps, http)
	path := filepath.Join(dir, "nginx.conf")
	if err := os.WriteFile(path, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	cmd := exec.Command("nginx", "-e", "stderr", "-c", path)
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { defer close(ended); _ = cmd.Wait() }()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		<-ended
		if t.Failed() {
			t.Logf("nginx: %s\n%s", &log, config)
		}
	})
	c.Eventually("nginx", func() error {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// certificate writes rc.pem and rc.key for 127.0.0.1 to dir, and returns the configuration of a client.
func certificate(t *testing.T, dir string) *tls.Config {
	t.Helper()
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	err = errors.Join(err,
		os.WriteFile(filepath.Join(dir, "rc.key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600),
		os.WriteFile(filepath.Join(dir, "rc.pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	return &tls.Config{RootCAs: roots}
}

// The test uses the real nginx, with only proxy_pass and with the configuration in
// docs/reference/controllers.md.
func TestRcWorksThroughNginx(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("nginx"); err != nil {
		t.Skip("nginx is not installed")
	}
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	var servers strings.Builder
	for _, n := range c.Nodes {
		fmt.Fprintf(&servers, "server %s;\n", strings.TrimPrefix(n.URL, "http://"))
	}
	_, documented, _ := strings.Cut(page(t, "docs/reference/controllers.md"), "```nginx\n")
	documented, _, _ = strings.Cut(documented, "```")
	documented = regexp.MustCompile(`(server [0-9.]+:8080;\s*)+`).ReplaceAllLiteralString(documented, servers.String())
	certificates := t.TempDir()
	trust := certificate(t, certificates)
	documented = strings.ReplaceAll(documented, "/etc/nginx", certificates)
	for name, config := range map[string]string{
		"plain":      "upstream controllers { " + servers.String() + "}\nserver { listen 443; location / { proxy_pass http://controllers; } }\n",
		"documented": documented,
	} {
		t.Run(name, func(t *testing.T) {
			addr := addr.Local(t, 1)[0] // the address in the certificate
			if !strings.Contains(config, "listen 443") {
				t.Fatalf("no port to replace in %s", config)
			}
			c.nginx(t, addr, strings.Replace(config, "listen 443", "listen "+addr, 1))
			scheme := "http"
			if name == "documented" {
				scheme = "https"
			}
			rc := func(stdin string, code int, args ...string) string {
				t.Helper()
				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				defer cancel()
				cmd, stdout, stderr := c.RC(ctx, args...)
				cmd.Env = append(cmd.Env, "RC_CONTROLLER="+scheme+"://"+addr, "SSL_CERT_FILE="+filepath.Join(certificates, "rc.pem"))
				cmd.Stdin = strings.NewReader(stdin)
				if _ = cmd.Run(); cmd.ProcessState.ExitCode() != code {
					t.Fatalf("rc %s: exit code %d, want %d\n%s%s", strings.Join(args, " "), cmd.ProcessState.ExitCode(), code, stdout, stderr)
				}
				return stdout.String()
			}
			if got := rc("", 3, "run", "-d", "box:gpu0", "--", "sh", "-c", "echo result; exit 3"); got != "result\n" {
				t.Errorf("rc run printed %q", got)
			}
			hold := strings.TrimSpace(rc("", 0, "hold", "box:gpu0", "--ttl", "5m", "--reason", "nginx", "--detach"))
			large := string(numbers(1, 400_000)) // more than the 1 MB that nginx buffers
			if got := rc(large, 0, "exec", "box:gpu0", "--", "cat"); got != large {
				t.Errorf("%d bytes of %d were returned", len(got), len(large))
			}
			rc("", 0, "release", hold)
			rc("", 0, "wait", hold)
			if name == "documented" {
				c.dashboardWorksThrough(t, "https://"+addr, trust)
			}
		})
	}
}

// dashboardWorksThrough uses the whole dashboard at the origin of a proxy with TLS.
func (c *Cluster) dashboardWorksThrough(t *testing.T, origin string, trust *tls.Config) {
	t.Helper()
	zoe, token := c.personalDesk(t, "client", "zoe")
	v := newVisitor(t, origin, trust)
	v.signIn(token)
	v.usesEverything(zoe.createSubjects("zoe"))
}
