package login

import (
	"os"
	"path/filepath"
	"testing"
)

// Package yamlconf refuses U+FFFD, but a login can be stored with one.
func TestAStoredLoginWithAReplacementCharacterOpens(t *testing.T) {
	const name = "caf\uFFFD"
	path := filepath.Join(t.TempDir(), "logins.yaml")
	stored := "# Written by rc login.\ncontexts:\n  \"" + name + "\":\n    token: t\ncurrent-context: \"" + name + "\"\n"
	if err := os.WriteFile(path, []byte(stored), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		logins, err := ReadFile(path)
		if err != nil || logins.CurrentContext != name || logins.Contexts[name].Token != "t" {
			t.Fatalf("got %+v, %v", logins, err)
		}
		if err := Store(path, logins); err != nil {
			t.Fatal(err)
		}
	}
}
