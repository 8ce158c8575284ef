package mirror

import (
	"errors"
	"fmt"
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
	for _, step := range []struct{ files, format int }{{2, 1}, {columnsFrom, 2}, {2, 1}} {
		want := map[string]*sentFile{"new": {}}
		for i := range step.files {
			want[fmt.Sprint(i)] = &sample
		}
		p.update(func(r *Record) { r.Sent = want })
		lastSaved.Store(nil)
		p.update(func(r *Record) {
			if equal := reflect.DeepEqual(r.Sent, want); !equal || r.Format != step.format {
				t.Errorf("%d files: format %d, want %d; equal: %v", step.files, r.Format, step.format, equal)
			}
		})
	}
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
