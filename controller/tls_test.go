package controller_test

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"rcd/controller"
	"rcd/internal/net/pki"
	"rcd/jepsen/addr"
	"rcd/jepsen/rig"
)

// Programs such as curl check names and dates, and do not support pins.
func TestStandardClientsConnectWithTheCertificateOfTheCA(t *testing.T) {
	curl, err := exec.LookPath("curl")
	if err != nil {
		t.Skip("curl is not installed: install the package curl to check the certificates of a controller")
	}
	public, dir := addr.Local(t, 1)[0], t.TempDir()
	// The second address has a certificate of another CA, as one for browsers.
	certFile, keyFile, otherCA := publicCertificate(t, dir)
	nodes := rig.Start(t, rig.Config{Controllers: 1, Dir: dir,
		Change: func(_ string, config *controller.Config, _ *controller.Deps) {
			config.HTTP, config.HTTPCert, config.HTTPKey = public, certFile, keyFile
		}})
	if status := nodes[0].Controller.RaftStatus(t.Context()); status.PlainHTTP != nodes[0].HTTP {
		t.Errorf("the status names %q as the address without encryption, want %q", status.PlainHTTP, nodes[0].HTTP)
	}
	ourCA := filepath.Join(dir, "ca.pem")
	authority, err := pki.NewAuthority(rig.ClusterKey)
	if err == nil {
		err = os.WriteFile(ourCA, authority.PEM(), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ name, ca, url, want string }{
		{"all types", ourCA, "https://" + nodes[0].Addr, "ok"},
		{"own certificate", otherCA, "https://" + public, "ok"},
		{"the CA of the cluster is not used there", ourCA, "https://" + public, "certificate"},
		{"plain HTTP", ourCA, "http://" + nodes[0].Addr, "this port uses TLS: use https://"},
	} {
		t.Run(test.name, func(t *testing.T) {
			cmd := exec.Command(curl, "--silent", "--show-error", "--noproxy", "*", "--max-time", "20", test.url+"/healthz")
			cmd.Env = []string{"SSL_CERT_FILE=" + test.ca} // without the settings of this machine
			if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), test.want) {
				t.Errorf("%s", out)
			}
		})
	}
}

// publicCertificate writes the certificate of another CA for 127.0.0.1, its key, and that CA.
func publicCertificate(t *testing.T, dir string) (certFile, keyFile, caFile string) {
	t.Helper()
	authority, err := pki.NewAuthority("the secret of a public CA, for this test")
	if err != nil {
		t.Fatal(err)
	}
	pair, err := pki.NewKeyring("public", authority, func() []string { return []string{"127.0.0.1"} }).Server().GetCertificate(nil)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	write := func(name string, data []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	return write("cert.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]})),
		write("key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})), write("public-ca.pem", authority.PEM())
}
