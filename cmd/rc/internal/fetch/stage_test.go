package fetch

import (
	"os"
	"path/filepath"
	"testing"

	"rcd/cmd/rc/internal/local/ledger"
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

// A fetch that is killed after it has deleted its journal leaves the discarded files behind.
func TestDiscardedFilesOfAKilledFetchDoNotBlockTheNextReplacement(t *testing.T) {
	v := newOutputVolume(t)
	v.train("1", "m/config.json", "m/model.pt")
	v.fetch()
	v.write(ledger.DiscardDir+"/out/m/model.pt", "0")
	v.train("2", "m/config.json", "m/model.pt")
	v.fetch()
	v.wantIn("out/m", "config.json=2 model.pt=2")
}
