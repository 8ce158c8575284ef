package login

import (
	"os"
	"path/filepath"
	"testing"

	"rcd/internal/files/worktree"
)

func TestSyncNeverSendsALogin(t *testing.T) {
	for _, variable := range []string{"HOME", "XDG_CONFIG_HOME", "RC_CONFIG"} {
		t.Run(variable, func(t *testing.T) {
			home := t.TempDir()
			t.Setenv("HOME", home)
			t.Setenv("XDG_CONFIG_HOME", "")
			t.Setenv("RC_CONFIG", "")
			t.Setenv(variable, filepath.Join(home, "moved"))
			for _, path := range []string{ConfigPath(os.Getenv), LoginsPath(os.Getenv)} {
				if err := Store(path, File{Top: Cluster{Token: "made-up"}}); err != nil {
					t.Fatal(err)
				}
			}
			tree, err := worktree.List(t.Context(), home)
			if err != nil {
				t.Fatal(err)
			}
			if tree.Files != 0 {
				t.Errorf("got %+v, want no files", tree.Entries)
			}
		})
	}
}
