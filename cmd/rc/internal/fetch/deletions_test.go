package fetch

import (
	"os/exec"
	"testing"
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
