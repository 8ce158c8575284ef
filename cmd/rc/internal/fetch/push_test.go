package fetch

import (
	"maps"
	"os"
	"slices"
	"testing"

	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/internal/files/edits"
)

func TestAPushOmitsIgnoredOutputsEvenIfTheyChanged(t *testing.T) {
	p := newMirror(t)
	p.write("train.py", "1")
	r := p.start(1, "study.db", "job", "out/log", "job", "notebook", "job")
	r.fetch(running)
	for _, name := range []string{"study.db", "notebook", "train.py"} {
		p.write(name, "changed")
	}
	root, err := os.OpenRoot(p.dir)
	must(t, err)
	defer func() { must(t, root.Close()) }()
	f := &Fetcher{id: r.job.ID, job: &r.job, origin: job.Place{Dir: p.dir, Mirror: true}, ledger: ledger.New()}
	push := &push{Fetcher: f, root: root, skipped: map[string]edits.Verdict{}}
	candidates, err := push.list(t.Context())
	must(t, err)
	var names []string
	for _, c := range candidates {
		names = append(names, string(c.Path))
	}
	if want := []string{".gitignore", "notebook", "train.py"}; !slices.Equal(names, want) {
		t.Errorf("offered %q, want %q", names, want)
	}
	if want := map[string]edits.Verdict{"study.db": edits.Ignored}; !maps.Equal(push.skipped, want) {
		t.Errorf("reported %v as skipped, want %v", push.skipped, want)
	}
}
