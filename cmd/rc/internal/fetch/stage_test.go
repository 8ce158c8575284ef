package fetch

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
)

func TestLinksInTheStageRedirectNothing(t *testing.T) {
	for link, target := range map[string]string{
		"j-1":            "../../outside",
		"j-1/out":        "../../../outside/out",
		"j-1/out/marker": "../../../train.py",
		".gitignore":     "../train.py",
		"lock":           "../created",
	} {
		t.Run(link, func(t *testing.T) {
			parent := newProject(t)
			parent.write("outside/out/marker", "mine")
			p := &project{t: t, dir: filepath.Join(parent.dir, "project")}
			p.write("train.py", "mine")
			p.write(".j-1.rc-part/"+link, "->"+target)
			p.start(1, "out/marker", "job").fetch(func(fetch *transfer) {
				fetch.Note = func(line string) { t.Fatalf("unexpected note: %s", line) }
			})
			parent.has("outside/out/marker:mine project/out/marker:job project/train.py:mine")
		})
	}
}

func TestAHardLinkInTheStageIsNotOverwritten(t *testing.T) {
	p := newProject(t)
	p.write("train.py", "mine")
	p.write(".j-1.rc-part/lock", "")
	must(t, os.Link(filepath.Join(p.dir, "train.py"), filepath.Join(p.dir, ".j-1.rc-part/.gitignore")))
	p.start(1, "log", "job").fetch()
	p.has("log:job train.py:mine")
}

// A fetch that is cleaning up must not delete files from a staging directory that the next fetch
// has already locked. While a fetch replaces a volume's checkpoint, its staging directory can
// contain the only copy of the old checkpoint (see discardDir).
func TestAFetchThatEndsLeavesTheStageOfTheNextOneIntact(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	must(t, err)
	defer func() { _ = root.Close() }()
	for round := range 4 {
		first, err := openStage(t.Context(), root, "j-1", func() { t.Fatal("the stage is still locked") })
		must(t, err)
		for i := range 200 { // keeps first.close busy while the next fetch tries to lock
			must(t, first.writeFile(fmt.Sprint(round, "-", i), nil, 0o600))
		}
		var closing sync.WaitGroup
		closing.Go(func() { first.close(false) })

		next := &stage{root: root, name: first.name}
		for locked := false; !locked; {
			locked, err = next.tryLock()
			must(t, err)
		}
		must(t, next.prepare())
		must(t, next.writeFile("download", []byte("data"), 0o600))
		closing.Wait()
		for _, name := range []string{"download", "lock", gitignore} {
			if _, err := root.Lstat(filepath.Join(next.name, name)); err != nil {
				t.Fatalf("the first fetch deleted a file of the next one: %v", err)
			}
		}
		next.close(false)
		if _, err := root.Lstat(next.name); err == nil {
			t.Fatal("the last fetch left its stage behind")
		}
	}
}

// A fetch can be killed at any point, and git or --sync can read the project at any time.
func TestDownloadsStayIgnoredWhileTheStageIsDeleted(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	must(t, err)
	defer func() { _ = root.Close() }()
	exists := (&destination{root: root}).exists
	for range 4 {
		s, err := openStage(t.Context(), root, "j-1", func() { t.Fatal("the stage is still locked") })
		must(t, err)
		for i := range 200 {
			must(t, s.writeFile(fmt.Sprint(i), nil, 0o600))
		}
		must(t, s.writeFile("weights", nil, 0o600)) // sorts last
		var closing sync.WaitGroup
		closing.Go(func() { s.close(false) })
		for exists(filepath.Join(s.name, gitignore)) && exists(filepath.Join(s.name, "weights")) {
			runtime.Gosched()
		}
		exposed := exists(filepath.Join(s.name, "weights"))
		closing.Wait()
		if exposed {
			t.Fatal("the stage lost its .gitignore while it still contained a download")
		}
	}
}

// A fetch that is killed after it has deleted its journal leaves the discarded files behind.
func TestDiscardedFilesOfAKilledFetchDoNotBlockTheNextReplacement(t *testing.T) {
	v := newOutputVolume(t)
	v.train("1", "m/config.json", "m/model.pt")
	v.fetch()
	v.write(discardDir+"/out/m/model.pt", "0")
	v.train("2", "m/config.json", "m/model.pt")
	v.fetch()
	v.wantIn("out/m", "config.json=2 model.pt=2")
}
