package cp

import (
	"context"
	"os"
	"path"
	"strings"
	"testing"

	"rcd/client"
	"rcd/filecopy"
	"rcd/wire"
)

func TestACopyKeepsIgnoreFilesAndReportsExposedOnes(t *testing.T) {
	for copied, want := range map[string]string{".gitignore": ".gitignore", ".git/config": ".git/config", ".rc/mirror": ".rc/mirror", ".rcignore": `"private"`, "log": ""} {
		t.Chdir(t.TempDir())
		for _, name := range []string{".gitignore", ".git/config", ".rc/mirror", "private", "log"} {
			if err := os.MkdirAll(path.Dir(name), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(name, []byte("private\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		run := func(_ context.Context, o client.CopyOptions) (string, filecopy.Result, error) {
			if exists(copied) && o.Guard.Protects(filecopy.Arrival{Name: path.Base(copied), Path: copied}) {
				o.Guard.Kept(copied)
				return "", filecopy.Result{}, nil
			}
			return "", filecopy.Result{}, os.WriteFile(copied, []byte("!private\n"), 0o600)
		}
		var notes string
		var o client.CopyOptions
		o.Note = func(line string) { notes += line }
		o.Guard = &editGuard{job: &wire.Job{}, submitted: func() map[submittedFile]bool { return nil }}
		if _, _, err := keepingRules(run, ".")(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(notes, want) || (want == "" && notes != "") {
			t.Errorf("copying %s: got the notes %q, want %q", copied, notes, want)
		}
	}
}
