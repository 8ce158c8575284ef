package ages

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func all(string) bool { return true }

// A sleep between two processes looks like a boot with a clock that is ahead.
func TestOnlyTheTimeOfAProcessCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path, modified := filepath.Join(t.TempDir(), "ages"), time.Now()
		b := Open(path)
		b.Since("a", modified)
		time.Sleep(3 * time.Hour)
		if err := b.Save(all); err != nil {
			t.Fatal(err)
		}
		time.Sleep(365 * 24 * time.Hour)
		b = Open(path)
		if age := time.Since(b.Since("a", modified)); age != 3*time.Hour {
			t.Errorf("the age is %v, want 3h", age)
		}
		if age := time.Since(b.Since("a", modified.Add(-time.Second))); age != 0 {
			t.Errorf("the age of a changed file is %v", age)
		}
		if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		if age := time.Since(Open(path).Since("a", modified)); age != 0 {
			t.Errorf("the age is %v with a damaged book", age)
		}
	})
}
