package spool

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
)

func TestAReaderTakesFromMemoryWhatTheDiskLacks(t *testing.T) {
	dir := t.TempDir()
	w, err := Create(dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Pause()
	recent, err := NewRecent(4, []byte("released"), 3)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.Append(Stdout, []byte("disk")), recent.Append([]byte("!"))); err != nil {
		t.Fatal(err)
	}
	r, err := Open(dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	r.UseMemory(func() *os.File { return recent.File() })
	var got []string
	for rec, err := r.Next(); err == nil; rec, err = r.Next() {
		if rec.Gap != nil {
			rec.Data = fmt.Append(nil, rec.Gap.From, "-", rec.Gap.To, " ", rec.Gap.Cause)
		}
		got = append(got, string(rec.Data))
	}
	if want := []string{"disk", "4-9 " + CauseFull, "sed!"}; !slices.Equal(got, want) {
		t.Errorf("read %q, want %q", got, want)
	}
}

func TestReadsFromMemoryKeepTheSegmentOpenUntilALaterOneExists(t *testing.T) {
	dir := t.TempDir()
	w, err := Create(dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Pause()
	recent, err := NewRecent(4, []byte("a"), 100)
	if err != nil {
		t.Fatal(err)
	}
	r, err := Open(dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	r.UseMemory(recent.File)
	wantNext := func(written error, want string) {
		t.Helper()
		if rec, err := r.Next(); errors.Join(written, err) != nil || string(rec.Data) != want {
			t.Fatalf("read %q, want %q; error %v", rec.Data, want, errors.Join(written, err))
		}
	}
	wantNext(w.Append(Stdout, []byte("disk")), "disk")
	first := r.cur
	wantNext(nil, "a")
	wantNext(recent.Append([]byte("b")), "b")
	if r.cur != first {
		t.Error("the reader has left the segment, so it must decode it again")
	}
	w.closeSegment()
	wantNext(w.Append(Stdout, []byte("abc")), "c")
}
