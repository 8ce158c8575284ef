package mirror

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"rcd/internal/files/worktree"
)

func TestTheRecordInMemoryNeverHidesTheFile(t *testing.T) {
	p := newSandbox(t)
	wantOne := func(after string) {
		p.update(func(r *Record) {
			if r.Submits != 1 {
				t.Errorf("%d submissions after %s, want 1", r.Submits, after)
			}
		})
	}
	p.update(func(r *Record) { r.Submits = 1 })
	first, err := os.ReadFile(worktree.RecordFile)
	p.check(err)
	p.update(func(r *Record) { r.Submits = 2 })
	p.check(os.WriteFile(worktree.RecordFile, first, 0o644))
	wantOne("another process wrote the file")

	failed := errors.New("failed")
	err = Update(t.Context(), ".", nil, func(r *Record) error {
		r.Submits = 3
		return failed
	})
	if !errors.Is(err, failed) {
		t.Fatalf("got %v, want %v", err, failed)
	}
	wantOne("a failed update")

	p.check(View(".", func(r *Record) error {
		r.Sent["a"] = &sentFile{}
		return nil
	}))
	p.update(func(r *Record) {
		if len(r.Sent) != 0 {
			t.Error("a change to a view reached the next update")
		}
	})
}

func TestTheVariableSearchSkipsOnlyUnchangedFiles(t *testing.T) {
	p := newSandbox(t)
	tree := &worktree.Tree{Dir: ".", CacheDir: t.TempDir()}
	recent := time.Now().Add(time.Hour).UnixNano()
	for _, step := range []struct {
		name, code    string
		changed       int64
		environ, want string
	}{
		{"first search", "$B", 1, "A=1", ""},
		{"the same stamp is not read again", "$A", 1, "A=1", ""},
		{"an edit", "$A", 2, "A=1", "A"},
		{"a repeated search", "$A", 2, "A=1", "A"},
		{"the variable is no longer read", "$B", 3, "A=1", ""},
		{"a new variable", "$B", 3, "A=1 B=1", "B"},
		{"a recent file", "$B", recent, "A=1", ""},
		{"an edit within one clock tick", "$A", recent, "A=1", "A"},
	} {
		p.check(os.WriteFile("run.sh", []byte(step.code), 0o600))
		tree.Entries = []worktree.Entry{{Path: "run.sh", Stamp: worktree.Stamp{Changed: step.changed}}}
		if got := strings.Join(UnsentVariables(tree, strings.Fields(step.environ), nil), " "); got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
}
