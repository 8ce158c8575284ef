package unpack

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"rcd/internal/files/bundle"
)

// manyFiles returns entries for partOf that are worth four writers. Each file contains a mark and its number.
func manyFiles(mark string, every int) string {
	var entries []string
	for i := 0; i < 4*leastCost/fileCost; i += every {
		if i%100 == 0 {
			entries = append(entries, fmt.Sprintf("d%d/", i/100))
		}
		entries = append(entries, fmt.Sprintf("d%d/f%03d=%s%d", i/100, i, mark, i))
	}
	return strings.Join(entries, " ")
}

// meeting returns a part whose first reads of data wait for each other.
func meeting(part Part, readers int) Part {
	var mu sync.Mutex // guards readers
	all, open := make(chan struct{}), part.Source
	part.Source = func(ctx context.Context, ref bundle.Ref) (io.ReadCloser, error) {
		if ref.Size <= 4 {
			mu.Lock()
			if readers--; readers == 0 {
				close(all)
			}
			mu.Unlock()
			<-all
		}
		return open(ctx, ref)
	}
	return part
}

func TestWritersCreateTheFilesOfATreeAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // which fails if a writer stays blocked
		want, dir, written := manyFiles("a", 1), t.TempDir(), int64(0)
		part := meeting(partOf(nil, want), 4)
		err := Tree(t.Context(), part.Manifest, part.Source, dir, Options{Writers: 4, Progress: func(n int64) error { written += n; return nil }})
		if got := textOf(t, dir); err != nil || got != want || written != part.Manifest.Bytes() {
			t.Errorf("%v after %d bytes: %s", err, written, got)
		}
	})
}

func TestWritersGiveTheResultOfOneWriter(t *testing.T) {
	unpack := func(writers int) (result string) {
		dir, report := t.TempDir(), func(prefix string) func(bundle.Entry) {
			return func(e bundle.Entry) { result += prefix + string(e.Path) }
		}
		layers := []Layer{{Parts: []Part{partOf(nil, manyFiles("old", 1))}, Written: report(" +"), Hidden: report(" -")}, {Parts: []Part{partOf(nil, manyFiles("new", 10))}}}
		if err := Layers(t.Context(), layers, dir, Options{Writers: writers}); err != nil {
			t.Fatal(err)
		}
		return result + "\n" + textOf(t, dir)
	}
	want := unpack(1)
	defer func(before int) { batchEntries = before }(batchEntries)
	batchEntries = 300
	if got := unpack(4); got != want || !strings.Contains(got, "-d5/f510 +d5/f511") || !strings.Contains(got, "d5/f510=new510 d5/f511=old511") {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestTheErrorOfEachWriterIsReturned(t *testing.T) {
	part, errDamaged := partOf(nil, manyFiles("a", 1)), errors.New("damaged")
	data := part.Manifest.Data
	for _, damaged := range []bundle.Ref{data[0], data[len(data)/2], data[len(data)-1]} {
		source := func(ctx context.Context, ref bundle.Ref) (io.ReadCloser, error) {
			if ref == damaged {
				return nil, errDamaged
			}
			return part.Source(ctx, ref)
		}
		if err := Tree(t.Context(), part.Manifest, source, t.TempDir(), Options{Writers: 4}); !errors.Is(err, errDamaged) {
			t.Errorf("got %v", err)
		}
	}
}
