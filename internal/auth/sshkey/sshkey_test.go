package sshkey

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestOpenSSHReadsTheKeys(t *testing.T) {
	if _, err := exec.LookPath("ssh-keygen"); err != nil {
		t.Skip("ssh-keygen is not installed: install the package openssh-client to run this test")
	}
	private, public, err := New()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, private, 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("ssh-keygen", "-y", "-P", "", "-f", path).CombinedOutput()
	if err != nil || strings.TrimSpace(string(out)) != public {
		t.Errorf("ssh-keygen: %v\n%s\nwant %s", err, out, public)
	}
}

func TestOnlyAPlainKeyIsValid(t *testing.T) {
	_, public, err := New()
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		public: true, "": false, kind + " ": false, public + "\n" + public: false, public + "\n": false,
		`command="sh" ` + public: false, public + " comment": false, "ssh-rsa AAAA": false,
	} {
		if Valid(text) != want {
			t.Errorf("%q: %v", text, !want)
		}
	}
}
