package mirror

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAdviceDoesNotAppendToUTF16(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, ".rcignore"), []byte("\xff\xfex\x00\r\x00\n\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	got := AppendStep("Send", dir, "!/data/", `/a\[1]`).String()
	for _, want := range []string{"editor", ".rcignore", "!/data/", `/a\[1]`} {
		if !strings.Contains(got, want) || strings.Contains(got, ">>") {
			t.Errorf("got %q, want %q and no redirection", got, want)
		}
	}
}
