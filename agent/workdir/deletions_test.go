package workdir

import (
	"bytes"
	"testing"
)

func TestDeletionsAreFoundAtEveryDepth(t *testing.T) {
	h := newHost(t, 1000)
	j := h.submit(1, "mkdir -p .git a/b ab gone moved pipe; touch .git/x a/b/x a/b/y a/x a/y ab/x gone/x moved/x pipe/x x")
	h.shell(j, "rm -r .git a/b/y a/x gone pipe x; mkfifo pipe; mv moved new; ln -s new moved")
	h.must(h.RecordDeletions(h.Path(j)))
	const want = "a/b/y a/x gone gone/x x"
	if got := bytes.Join(deletionsOf(h.Path(j)), []byte(" ")); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
