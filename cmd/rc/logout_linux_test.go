package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLogoutAsksBeforeDeletingATokenFromAJoinCode(t *testing.T) {
	for answer, wantRetained := range map[string]bool{"\n": true, "y\n": false} {
		dir := t.TempDir()
		logins := filepath.Join(dir, "logins.yaml")
		if err := os.WriteFile(logins, []byte("contexts: {lab: {token: secret}}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		screen, _ := answerOnTerminal(t, "export RC_CONFIG="+dir+"/config.yaml; exec rc logout --name lab", answer)
		saved, err := os.ReadFile(logins)
		if retained := strings.Contains(string(saved), "secret"); err != nil || retained != wantRetained {
			t.Errorf("after %q, kept = %t, %v; want %t:\n%s", answer, retained, err, wantRetained, screen)
		}
	}
}
