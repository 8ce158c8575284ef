package setupenv

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTheVersionFileCanComeFromWindows(t *testing.T) {
	dir := t.TempDir()
	for _, data := range []string{"# 3.8\r3.9\r", "\uFEFF3.9\r\n", "\xff\xfe3\x00.\x009\x00\r\x00\n\x00", "\xfe\xff\x003\x00.\x009"} {
		if err := os.WriteFile(filepath.Join(dir, versionFile), []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := wantedVersion(dir); got != "3.9" {
			t.Errorf("%q: got %q, want 3.9", data, got)
		}
	}
}
