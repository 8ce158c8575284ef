package mirror

import (
	"bytes"
	"encoding/gob"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"rcd/internal/files/worktree"
)

func TestSentFilesSurviveBothFormats(t *testing.T) {
	sample := sentFile{
		Contents: "hash", Stamp: worktree.Stamp{Size: 1, Modified: 2, Changed: 3, Inode: 4},
		Ignored: true, First: 5, Spans: [][2]int{{6, 7}, {8, 9}}, NotBefore: 10,
	}
	for field, value := range reflect.ValueOf(sample).Fields() {
		if value.IsZero() {
			t.Fatalf("add the field %s to this sample and to sentColumns", field.Name)
		}
	}
	p := newSandbox(t)
	want := map[string]*sentFile{"new": {}, "a": &sample, "b": &sample}
	wantSent := func(format int) {
		t.Helper()
		lastSaved.Store(nil)
		p.update(func(r *Record) {
			if equal := reflect.DeepEqual(r.Sent, want); !equal || r.Format != format {
				t.Errorf("format %d, want %d; equal: %v", r.Format, format, equal)
			}
		})
	}
	var first bytes.Buffer
	var file string
	p.update(func(r *Record) {
		r.Sent, file = want, filepath.Join(r.root.Name(), worktree.RecordFile)
		stored := r.state
		stored.Format = 1
		if err := gob.NewEncoder(&first).Encode(stored); err != nil {
			t.Fatal(err)
		}
	})
	wantSent(2)
	if err := os.WriteFile(file, first.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	wantSent(1)
}

func TestDamagedColumnsAreAnError(t *testing.T) {
	for name, damage := range map[string]func(*sentColumns){
		"a short column": func(c *sentColumns) { c.Inode = nil },
		"a missing span": func(c *sentColumns) { c.SpanCount[0]++ },
	} {
		c := columnsOf(map[string]*sentFile{"a": {}})
		damage(c)
		if _, err := c.files(); !errors.Is(err, errDamagedColumns) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
