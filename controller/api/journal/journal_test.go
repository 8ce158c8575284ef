package journal

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"reflect"
	"slices"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// smallLimit is a journal size limit at which each file holds about five entries.
const smallLimit = 300 * fileShare

// write opens a journal, as a controller does at startup, and appends the entries first to last.
func write(t *testing.T, dir Dir, first, last uint64) *Writer {
	t.Helper()
	w, err := OpenWriter(dir, func() (int64, error) { return math.MaxInt64, nil })
	must(t, err)
	w.limit = smallLimit
	for i := first; i <= last; i++ {
		must(t, w.Append(&Entry{Index: i, AppendedMS: int64(i), Lines: []Line{{Jobs: []string{fmt.Sprint("j-", i)}}}}))
	}
	must(t, w.Flush())
	return w
}

func indexes(t *testing.T, dir Dir) (list []uint64) {
	for span := range NewReader(dir).Read(t.Context(), Query{First: 1, Last: math.MaxInt64}) {
		list = append(list, span.Entry.Index)
	}
	return list
}

func TestTheOldestFilesAreDeletedAtTheSizeLimit(t *testing.T) {
	dir := Dir{t.TempDir(), "new"}
	other := Dir{dir.Path, "old"}
	write(t, other, 5000, 5010)
	write(t, dir, 1, 400)
	if got := indexes(t, dir); len(got) != 400 {
		t.Fatalf("beside the files of another log: %v", got)
	}
	write(t, dir, 300, 1000)
	files, err := dir.list()
	must(t, err)
	size := int64(0)
	for _, f := range files {
		size += f.size
	}
	if size > smallLimit || size < smallLimit*9/10 || len(indexes(t, other)) > 0 {
		t.Errorf("%d bytes with a limit of %d; the other log has %v", size, smallLimit, indexes(t, other))
	}
	got, first := indexes(t, dir), NewReader(dir).First()
	if got[0] != first || len(got) != int(1001-first) || !slices.IsSorted(got) {
		t.Errorf("got %v, want %d to 1000", got, first)
	}
}

func TestReopeningRecoversFromATornWrite(t *testing.T) {
	for _, cut := range []int64{1, 30, 100} { // truncate the last newline, half an entry, or more than one entry
		dir := Dir{t.TempDir(), "a"}
		f := write(t, dir, 1, 2).files[0]
		must(t, os.Truncate(f.path, f.size-cut))
		write(t, dir, 1, 3)
		if got := indexes(t, dir); !slices.Equal(got, []uint64{1, 2, 3}) {
			t.Errorf("without %d bytes: %v, want 1 to 3", cut, got)
		}
	}
}

func TestADamagedEntryIsOmitted(t *testing.T) {
	dir := Dir{t.TempDir(), "a"}
	path := write(t, dir, 1, 3).files[0].path
	data, err := os.ReadFile(path)
	must(t, err)
	must(t, os.WriteFile(path, bytes.Replace(data, []byte("j-2"), []byte("j-7"), 1), 0o600))
	if got := indexes(t, dir); !slices.Equal(got, []uint64{1, 3}) {
		t.Errorf("got %v, want 1 and 3", got)
	}
}

func TestTheReserveStaysFree(t *testing.T) {
	dir := Dir{t.TempDir(), "a"}
	w := write(t, dir, 1, 2)
	w.freeBytes = func() (int64, error) { return 10, nil }
	must(t, w.Append(&Entry{Index: 3}))
	if err := w.Flush(); !errors.Is(err, errReserve) || len(indexes(t, dir)) != 2 {
		t.Errorf("%v, entries %v", err, indexes(t, dir))
	}
}

func TestARepeatedSearchSkipsFilesButNoGapOrNewEntry(t *testing.T) {
	dir := Dir{t.TempDir(), "a"}
	write(t, dir, 1, 2)
	write(t, dir, 4, 22)
	r := NewReader(dir)
	search := func(wantCovered uint64, want ...uint64) (spans int) {
		t.Helper()
		var found []uint64
		covered := uint64(0)
		for span := range r.Read(t.Context(), Query{First: 1, Last: 99, Backward: true, Words: []Word{Value("j-9"), Value("j-23")}, Name: "x"}) {
			spans++
			covered += span.Last - span.First + 1
			if span.Entry != nil {
				found = append(found, span.Entry.Index)
			}
		}
		if covered != wantCovered || !slices.Equal(found, want) {
			t.Errorf("found %v in %d entries, want %v in %d", found, covered, want, wantCovered)
		}
		return spans
	}
	if first, second := search(21, 9), search(21, 9); second >= first {
		t.Errorf("%d spans, and then %d", first, second)
	}
	write(t, dir, 23, 23)
	search(22, 23, 9)
}

func TestTheStoredFormatStaysReadable(t *testing.T) {
	want := &Entry{
		Index: 7, AppendedMS: 1000, Term: 2, Time: "t", AtMS: 1001,
		Lines: []Line{{
			Kind: "host.drain", Summary: "s", Decision: "accepted", Text: "x", Routine: true, Requester: "r",
			Jobs: []string{"j-1"}, Devices: []string{"box:gpu0"}, Hosts: []string{"box"}, Change: &Change{Who: "ann"},
		}},
		Events: []Event{{Kind: HostChanged, Host: "box", Job: "j-1", Devices: []string{"box:gpu0"}, Command: 1, OfJobs: true, Text: "y", Long: "z"}},
	}
	spans := slices.Collect(NewReader(Dir{"testdata", "first"}).Read(t.Context(), Query{First: 1, Last: 9, Words: []Word{HostEvent("box")}}))
	if len(spans) != 1 || !reflect.DeepEqual(spans[0].Entry, want) {
		t.Errorf("got %+v, want %+v", spans, want)
	}
}
