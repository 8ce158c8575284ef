package spool

import (
	"errors"
	"os"
	"testing"
)

func TestOutputThatMemoryHasLostEndsInAGap(t *testing.T) {
	dir := t.TempDir()
	w, err := Create(dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	file, err := NewMemoryFile()
	if err != nil {
		t.Fatal(err)
	}
	m := NewMemory(file, w)
	_, first := m.Offer([]byte("kept"))
	m.Lose(3)
	_, second := m.Offer([]byte("later"))
	if err := errors.Join(first, second, m.Finish(m.Length(), NewBacklog(w)), w.Close()); err != nil {
		t.Fatal(err)
	}
	r, err := Open(dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	r.UseMemory(func() *os.File { return file })
	r.Finish(w.Length())
	if rec, err := r.Next(); err != nil || string(rec.Data) != "kept" {
		t.Fatalf("got %q and %v, want only the output before the loss", rec.Data, err)
	}
	want := Gap{From: 4, To: 12, Cause: CauseWrite}
	if rec, err := r.Next(); err != nil || rec.Gap == nil || *rec.Gap != want {
		t.Errorf("got the gap %+v and %v, want %+v", rec.Gap, err, want)
	}
}
