package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/internal/net/pki"
	"rcd/internal/testing/await"
	"rcd/jepsen/addr"
)

// writeCertificate writes NAME.pem and NAME.key with a certificate for this name.
func writeCertificate(t *testing.T, dir, name string) {
	t.Helper()
	authority, err := pki.NewAuthority("the secret of a public CA, for this test")
	if err != nil {
		t.Fatal(err)
	}
	pair, err := pki.NewKeyring("public", authority, func() []string { return []string{name} }).Server().GetCertificate(nil)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	writeConfig(t, filepath.Join(dir, name+".pem"), "%s", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]}))
	writeConfig(t, filepath.Join(dir, name+".key"), "%s", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
}

// TestControllerReloadsItsConfiguration: a real controller applies what can change at run time, reports the
// rest, and ignores a file with an error.
func TestControllerReloadsItsConfiguration(t *testing.T) {
	dir := t.TempDir()
	path, plain, secure := filepath.Join(dir, "controller.yaml"), addr.Local(t, 1)[0], addr.Local(t, 1)[0]
	writeCertificate(t, dir, "first.example")
	writeCertificate(t, dir, "second.example")
	write := func(listen, token, certificate, rest string) {
		t.Helper()
		writeConfig(t, path, "data: %[1]s/c1\nid: c1\nlisten: %[2]s\nplain_http: %[3]s\nhttp: %[4]s\n"+
			"http_cert: %[1]s/%[6]s.pem\nhttp_key: %[1]s/%[6]s.key\ntokens: [%[5]s:viewer]\n%[7]s", dir, listen, plain, secure, token, certificate, rest)
	}
	status := func(token string) int {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+plain+"/v1/jobs", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+token)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			return 0
		}
		resp.Body.Close()
		return resp.StatusCode
	}

	certified := func(name string) {
		t.Helper()
		conn, err := tls.Dial("tcp", secure, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"http/1.1"}})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if err := conn.ConnectionState().PeerCertificates[0].VerifyHostname(name); err != nil {
			t.Error(err)
		}
	}

	write("127.0.0.1:0", "s3cret-1", "first.example", "")
	s := supervise(t, "", nil, serveRun, "--config", path)
	s.notified("READY=1")
	await.True(t, "the token is valid", func() bool { return status("s3cret-1") == 200 })
	certified("first.example")
	reload := func() (state string) {
		t.Helper()
		if err := s.cmd.Process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		s.notified("RELOADING=1")
		return s.notified("READY=1")
	}

	write("127.0.0.1:1", "s3cret-2", "second.example", "output_copies: 10%\n")
	if got := reload(); !strings.Contains(got, "STATUS=needs a restart: listen") {
		t.Errorf("the service manager got %q", got)
	}
	s.logs(`msg="needs a restart: listen" from=127.0.0.1:0 to=127.0.0.1:1`)
	s.logs("key=output_copies from=20% to=10%")
	s.logs("key=tokens from=(set) to=(set)")
	if before, after := status("s3cret-1"), status("s3cret-2"); before != 401 || after != 200 {
		t.Errorf("status %d with the previous token, %d with the new one", before, after)
	}
	certified("second.example")
	s.logs("configuration reloaded")
	write("127.0.0.1:1", "s3cret-2", "second.example", "output_copies: 10%\nlog_level: warn\n")
	reload()
	if n := strings.Count(s.text(), "configuration reloaded"); n != 1 {
		t.Errorf("the log has %d messages about reloads; the last one is below the level", n)
	}

	write("127.0.0.1:0", "s3cret-3", "first.example", "output_copys: 10%\n")
	if got := reload(); !strings.Contains(got, "STATUS=the configuration is invalid") {
		t.Errorf("the service manager got %q", got)
	}
	s.logs("invalid configuration; the previous one remains active")
	s.logs(fmt.Sprintf(`%s:9: unknown key \"output_copys\", did you mean output_copies`, path))
	if before, after := status("s3cret-2"), status("s3cret-3"); before != 200 || after != 401 {
		t.Errorf("after an error: status %d with the valid token, %d with the other one", before, after)
	}
	certified("second.example")

	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	reload()
	s.logs("controller.yaml: no such file or directory")
	if strings.Contains(s.text(), "s3cret") {
		t.Error("the log has a token")
	}
	if err := s.ends(syscall.SIGTERM); err != nil {
		t.Errorf("after SIGTERM: %v", err)
	}
}
