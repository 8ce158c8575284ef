package fetch

import (
	"os"
	"os/exec"
	"testing"

	"rcd/cmd/rc/internal/local/mirror"
)

// shell runs a script in the project, without the user's git settings.
func (p *project) shell(script string) {
	p.t.Helper()
	p.t.Setenv("XDG_CONFIG_HOME", "")
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = p.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		p.t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func TestAWatchedFileIsDeletedOnlyIfTheFinalListIsComplete(t *testing.T) {
	for complete, want := range map[bool]string{
		true:  "out/earlier:1 out/last:2",
		false: "out/earlier:1 out/last:2 out/watched:2", // a lost attempt wrote it
	} {
		p := newMirror(t)
		p.start(1, "out/earlier", "1").fetch()
		r := p.start(2, "out/watched", "2")
		r.fetch(func(t *transfer) { t.ended = false })
		r.wrote = map[string]string{"out/last": "2"}
		r.fetch(func(t *transfer) { t.listsAll = complete })
		p.has(want)
	}
}

func TestNothingIsDeletedOutsideTheRequestedPaths(t *testing.T) {
	p := newMirror(t)
	p.start(1, "logs/a", "1", "out/a", "1").fetch()
	r := p.start(2)
	r.deleted = []string{"logs/a", "out/a"}
	r.fetch(func(t *transfer) { t.scope = []string{"logs"} })
	p.has("out/a:1")
}

func TestARepeatedFetchDeletesOnlyWhereItReplacesAnotherJobsFiles(t *testing.T) {
	for name, fetchAgain := range map[string]func(*project, *run){
		"directly": func(_ *project, r *run) { r.fetch() },
		"after a conflict": func(p *project, r *run) {
			p.write("out/config", "mine")
			r.fetch()
			p.has("j-2/out/config:2 j-2/out/weights:2 logs/new:2 logs/old:1 out/config:mine out/shard:1 out/weights:1")
			r.fetch(forced)
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newMirror(t)
			first := p.start(1, "logs/old", "1", "out/shard", "1", "out/weights", "1")
			first.fetch()
			second := p.start(2, "logs/new", "2", "out/config", "2", "out/weights", "2")
			second.deleted = []string{"logs/old", "out/shard"}
			second.fetch()
			first.fetch(forced)
			p.shell("rm logs/new")
			fetchAgain(p, second)
			p.has("logs/new:2 logs/old:1 out/config:2 out/weights:2")
		})
	}
}

func TestAnOutputThatReturnsDoesNotBecomeCode(t *testing.T) {
	p := newMirror(t) // git does not ignore ckpt/
	p.write("train.py", "mine")
	first := p.start(1, "ckpt/shard", "1", "ckpt/weights", "1", "train.py", "1")
	first.fetch()
	second := p.start(2, "ckpt/weights", "2", "train.py", "2")
	second.deleted = []string{"ckpt/shard"}
	second.fetch()
	first.fetch(forced)
	p.has("ckpt/shard:1 ckpt/weights:1 train.py:1")
	third := p.start(3)
	third.deleted = []string{"ckpt/shard", "ckpt/weights", "train.py"}
	third.fetch()
	p.has("train.py:1")
}

func TestAJobDeletesNeitherCodeNorTrackedOutputs(t *testing.T) {
	p := newMirror(t)
	p.write("train.py", "mine")
	p.start(1, "train.py", "formatted", "plot", "1", "log", "1", "kept", "1").fetch()
	p.shell("git init -q --template=; git add plot")
	r := p.start(2)
	r.deleted = []string{"train.py", "plot", "log"}
	r.fetch()
	p.has("kept:1 plot:1 train.py:formatted")
}

func TestDesktopMetadataDoesNotKeepADeletedDirectory(t *testing.T) {
	for _, c := range []struct {
		script  string
		removed bool
	}{
		{"echo .DS_Store >.gitignore; touch ckpt/.DS_Store", true},
		{"touch ckpt/._weights ckpt/Thumbs.db ckpt/desktop.ini", true},
		{"touch ckpt/.DS_Store ckpt/notes", false},
		{"mkdir ckpt/._mine", false},
		{"touch ckpt/.DS_Store; git init -q --template=; git add -f ckpt/.DS_Store", false},
	} {
		p := newMirror(t)
		p.start(1, "ckpt/weights", "1", "ckpt/.gitignore", "*").fetch()
		p.shell(c.script)
		r := p.start(2)
		r.deleted = []string{"ckpt", "ckpt/weights", "ckpt/.gitignore"}
		trash := r.fetch().Trash
		if _, err := p.openRoot().Lstat("ckpt"); (err != nil) != c.removed {
			t.Errorf("%s: got %v, want removed = %v", c.script, err, c.removed)
		}
		if c.removed {
			p.shell("ls -A " + trash + "/ckpt | grep -e .DS_Store -e Thumbs.db")
		}
	}
}

func TestAResultThatLooksLikeDesktopMetadataIsNotDeletedWithItsDirectory(t *testing.T) {
	p := newMirror(t)
	p.start(1, "ckpt/weights", "1").fetch()
	deleter := p.start(2)
	p.start(3, "ckpt/thumbs.db", "3").fetch()
	deleter.deleted = []string{"ckpt", "ckpt/weights"}
	deleter.fetch()
	if _, err := p.openRoot().Lstat("ckpt/thumbs.db"); err != nil {
		t.Errorf("another job's result is gone: %v", err)
	}

	p.start(4, "plots/._index", "4").fetch()
	deleter = p.start(5)
	p.write("plots/._index", "edited")
	deleter.deleted = []string{"plots", "plots/._index"}
	deleter.fetch()
	if _, err := p.openRoot().Lstat("plots/._index"); err != nil {
		t.Errorf("an edited result is gone: %v", err)
	}
}

func TestAnIgnoredDirectoryWithOnlyDesktopMetadataIsSentEmpty(t *testing.T) {
	p := newMirror(t)
	p.shell("echo /out >.gitignore; mkdir out; touch out/.DS_Store")
	must(t, mirror.View(p.dir, func(record *mirror.Record) error {
		tree, err := record.List(t.Context())
		if err == nil && tree.Entries[len(tree.Entries)-1].Path != "out" {
			t.Errorf("got %v, want out last", tree.Entries)
		}
		return err
	}))
}

func (p *project) openRoot() *os.Root {
	root, err := os.OpenRoot(p.dir)
	must(p.t, err)
	p.t.Cleanup(func() { must(p.t, root.Close()) })
	return root
}
