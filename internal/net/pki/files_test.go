package pki

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// writeFiles writes a new certificate for a name to two files in dir.
func writeFiles(t *testing.T, dir, name string) (certFile, keyFile string) {
	t.Helper()
	pair, err := authority(t, secret).issue(name, []string{name})
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	certFile, keyFile = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	for file, block := range map[string]*pem.Block{certFile: {Type: "CERTIFICATE", Bytes: pair.Certificate[0]}, keyFile: {Type: "PRIVATE KEY", Bytes: key}} {
		if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return certFile, keyFile
}

func TestChangedFilesReplaceTheCertificateWithoutARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		dir := t.TempDir()
		certFile, keyFile := writeFiles(t, dir, "first")
		get, err := Files(certFile, keyFile, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		want := func(name string) {
			t.Helper()
			for range 2 {
				if cert, err := get(new(tls.ClientHelloInfo)); err != nil || cert.Leaf.Subject.CommonName != name {
					t.Fatalf("%s, %v; want %s", cert.Leaf.Subject, err, name)
				}
			}
		}
		want("first")
		writeFiles(t, dir, "second")
		want("first") // checked at most once a second
		time.Sleep(filesInterval)
		want("second")

		for range 3 {
			if err := os.WriteFile(certFile, []byte("half a certif"), 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(filesInterval)
			want("second")
		}
		if lines := strings.Count(log.String(), "\n"); lines != 1 || !strings.Contains(log.String(), certFile) {
			t.Errorf("%d lines in the log, want 1: %s", lines, &log)
		}
		writeFiles(t, dir, "third")
		time.Sleep(filesInterval)
		want("third")
	})
}

func TestInvalidFilesAreAnErrorAtTheStart(t *testing.T) {
	dir := t.TempDir()
	certFile, keyFile := writeFiles(t, dir, "first")
	otherCert, _ := writeFiles(t, t.TempDir(), "other")
	for _, pair := range [][2]string{{certFile, filepath.Join(dir, "none")}, {filepath.Join(dir, "none"), keyFile}, {otherCert, keyFile}} {
		if _, err := Files(pair[0], pair[1], slog.New(slog.DiscardHandler)); err == nil {
			t.Errorf("%v was accepted", pair)
		}
	}
}
