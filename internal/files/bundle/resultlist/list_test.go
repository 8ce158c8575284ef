package resultlist

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"rcd/internal/files/bundle"
)

func TestOnlyACompleteListIsReadWithoutAnError(t *testing.T) {
	longest := []byte(strings.Repeat("\xff", bundle.MaxPath))
	want := []bundle.Entry{{Path: []byte("a"), Type: bundle.File, Size: 3, Received: true}, {Path: longest, Type: bundle.Link, Target: longest}}
	written := func(last error) []byte {
		var list bytes.Buffer
		err := Write(&list, func(yield func(bundle.Entry, error) bool) {
			if yield(want[0], nil) && yield(want[1], nil) && last != nil {
				yield(bundle.Entry{}, last)
			}
		}, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return list.Bytes()
	}
	var got []bundle.Entry
	collect := func(e bundle.Entry) { got = append(got, e) }
	whole := written(nil)
	if kept, err := Read(bytes.NewReader(whole), collect); err != nil || kept != time.Hour || !reflect.DeepEqual(got, want) {
		t.Errorf("read %d entries, kept %s, error %v; want what was written", len(got), kept, err)
	}
	for _, n := range []int{0, 2, 100, len(whole) - 1} {
		if _, err := Read(bytes.NewReader(whole[:n]), collect); !errors.Is(err, ErrCut) {
			t.Errorf("the first %d bytes: error %v, want ErrCut", n, err)
		}
	}
	if _, err := Read(bytes.NewReader(written(errors.New("open \x1b[2J: denied"))), collect); err == nil || err.Error() != `open \x1b[2J: denied` {
		t.Errorf("error %q, want that of the writer, escaped", err)
	}
}
