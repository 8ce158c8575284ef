package spool

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"rcd/internal/testing/seed"
)

func TestAFullDiskKeepsTheEndOfTheOutput(t *testing.T) {
	const lost = 100_000 - (ReservedSize - segmentHeaderSize - 2*recordHeaderSize) + 63
	for name, c := range map[string]struct {
		size               int // of the output before the error
		recovers, reserved bool
		want               []Gap
	}{
		"a short output":      {size: 10, reserved: true},
		"a long output":       {size: 100_000, reserved: true, want: []Gap{{0, lost, CauseFull}}},
		"space is freed":      {size: 10, recovers: true},
		"nothing is reserved": {size: 10, want: []Gap{{0, 73, CauseFull}}},
	} {
		t.Run(name, func(t *testing.T) {
			w, dir := create(t, 0)
			disk := &flakyDisk{full: true}
			w.disk = disk
			tail, gaps := filepath.Join(t.TempDir(), "tail"), filepath.Join(t.TempDir(), "gaps")
			err := os.WriteFile(gaps, make([]byte, 4096), 0o600)
			if c.reserved {
				err = errors.Join(err, os.WriteFile(tail, make([]byte, ReservedSize), 0o600))
			}
			if err != nil {
				t.Fatal(err)
			}
			b, o, rng := NewBacklog(w), &output{}, seed.Rand(t, 3)
			write := func(stream Stream, size int) {
				p := random(rng, size)
				if err := b.Append(stream, p); (err != nil) != disk.full {
					t.Fatalf("append: %v", err)
				}
				o.note(stream, p)
			}
			write(Stdout, c.size)
			write(Stderr, 63)
			if c.recovers {
				disk.full, w.failedAt = false, time.Time{}
				write(Stdout, 5)
			}
			if err := b.Finish(tail); (err == nil) != (c.reserved || c.recovers) {
				t.Errorf("finish: %v", err)
			}
			if err := errors.Join(w.RecordGapsIn(gaps), w.Close()); err != nil {
				t.Fatal(err)
			}
			if length, digest, err := Recover(dir); err != nil || length != int64(len(o.data)) || w.Digest() != o.digest() {
				t.Errorf("recovered %d bytes with digest %q: %v", length, digest, err)
			}
			r, err := Open(dir, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = r.Close() }()
			r.Finish(w.Length())
			if got, err := drain(t, r, o); !errors.Is(err, io.EOF) || !slices.Equal(got, c.want) {
				t.Errorf("gaps %+v, error %v, want %+v", got, err, c.want)
			}
		})
	}
}
