package staging

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
)

// A fetch that is cleaning up must not delete files from a staging directory that the next fetch
// has already locked. While a fetch replaces a volume's checkpoint, its staging directory can
// contain the only copy of the old checkpoint (see ledger.DiscardDir).
func TestAFetchThatEndsLeavesTheStageOfTheNextOneIntact(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	must(t, err)
	defer func() { _ = root.Close() }()
	for round := range 4 {
		first, err := Open(t.Context(), root, "j-1", func() { t.Fatal("the stage is still locked") })
		must(t, err)
		for i := range 200 { // keeps first.Close busy while the next fetch tries to lock
			must(t, first.WriteFile(fmt.Sprint(round, "-", i), nil, 0o600))
		}
		var closing sync.WaitGroup
		closing.Go(func() { first.Close(false) })

		next := &Stage{root: root, Name: first.Name}
		for locked := false; !locked; {
			locked, err = next.tryLock()
			must(t, err)
		}
		must(t, next.prepare())
		must(t, next.WriteFile("download", []byte("data"), 0o600))
		closing.Wait()
		for _, name := range []string{"download", "lock", gitignore} {
			if _, err := root.Lstat(filepath.Join(next.Name, name)); err != nil {
				t.Fatalf("the first fetch deleted a file of the next one: %v", err)
			}
		}
		next.Close(false)
		if _, err := root.Lstat(next.Name); err == nil {
			t.Fatal("the last fetch left its stage behind")
		}
	}
}

// A fetch can be killed at any point, and git or --sync can read the project at any time.
func TestDownloadsStayIgnoredWhileTheStageIsDeleted(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	must(t, err)
	defer func() { _ = root.Close() }()
	exists := NewTarget(root).Exists
	for range 4 {
		s, err := Open(t.Context(), root, "j-1", func() { t.Fatal("the stage is still locked") })
		must(t, err)
		for i := range 200 {
			must(t, s.WriteFile(fmt.Sprint(i), nil, 0o600))
		}
		must(t, s.WriteFile("weights", nil, 0o600)) // sorts last
		var closing sync.WaitGroup
		closing.Go(func() { s.Close(false) })
		for exists(filepath.Join(s.Name, gitignore)) && exists(filepath.Join(s.Name, "weights")) {
			runtime.Gosched()
		}
		exposed := exists(filepath.Join(s.Name, "weights"))
		closing.Wait()
		if exposed {
			t.Fatal("the stage lost its .gitignore while it still contained a download")
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
