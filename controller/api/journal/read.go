package journal

import (
	"bytes"
	"context"
	"encoding/json"
	"iter"
	"os"
	"slices"
	"sync"
)

const (
	// searchesAtOnce limits concurrent searches, each of which holds one file in memory. Further
	// searches wait.
	searchesAtOnce = 4
	// rememberedMisses limits the cache of files in which a query found nothing. It is enough for
	// 128 different queries over all files.
	rememberedMisses = 128 * fileShare
)

// Query selects entries.
type Query struct {
	First, Last uint64 // indexes, both included
	Backward    bool
	SinceMS     int64             // only entries appended at or after this time
	Words       []Word            // only entries whose JSON contains one of these; nil: all
	Match       func(*Entry) bool // only these entries; nil: all
	// Name is a cache key, so queries with the same Name must have equivalent filters. A query
	// skips the files in which an earlier query with that Name found nothing, which helps because
	// the dashboard repeats its queries. If Name is empty, all files are read.
	Name string
}

// Split returns the parts of the query that come before and after the range first to last, in the
// query's reading direction. An empty part has First greater than Last.
func (q Query) Split(first, last uint64) (before, after Query) {
	lower, upper := q, q
	lower.Last, upper.First = min(q.Last, first-1), max(q.First, last+1)
	if q.Backward {
		return upper, lower
	}
	return lower, upper
}

// Span is a range of consecutive Raft log indexes whose entries are all present in the journal.
// Read yields spans even where nothing matches, so that callers can tell missing entries from
// non-matching ones.
type Span struct {
	First, Last     uint64
	FirstMS, LastMS int64  // when First and Last were appended; 0: unknown
	Entry           *Entry // the one entry that matches the query, or nil if none does
}

// Reader searches a journal. It shares no lock with the Writer. Its methods may be called concurrently.
type Reader struct {
	dir   Dir
	slots chan struct{}

	mu     sync.Mutex // guards misses
	misses map[search]Span
}

// search is the key for remembering that the query with this Query.Name found nothing in a file.
type search struct {
	file file
	name string
}

// NewReader returns a reader. The directory need not exist.
func NewReader(dir Dir) *Reader {
	return &Reader{dir: dir, slots: make(chan struct{}, searchesAtOnce), misses: map[search]Span{}}
}

// files returns the journal files for the current Raft log. Files that cannot be listed are treated
// as deleted.
func (r *Reader) files() []file {
	files, _ := r.dir.list()
	return slices.DeleteFunc(files, func(f file) bool { return f.first == 0 })
}

// First returns the index of the first entry in the oldest file, or 0 if there are no files.
func (r *Reader) First() uint64 {
	if files := r.files(); len(files) > 0 {
		return files[0].first
	}
	return 0
}

// Read yields the runs of consecutive entries that the journal has within a query's index range, in
// the query's direction. It skips anything that cannot be read, and stops when ctx ends.
func (r *Reader) Read(ctx context.Context, q Query) iter.Seq[Span] {
	return func(yield func(Span) bool) {
		select {
		case r.slots <- struct{}{}:
			defer func() { <-r.slots }()
		case <-ctx.Done():
			return
		}
		files := slices.DeleteFunc(r.files(), func(f file) bool { return f.first > q.Last })
		for len(files) > 1 && files[1].first <= q.First {
			files = files[1:]
		}
		if q.Backward {
			slices.Reverse(files)
		}
		for _, f := range files {
			if ctx.Err() != nil || !r.readFile(f, q, yield) {
				return
			}
		}
	}
}

// readFile yields the runs of consecutive entries in one file, and reports whether to continue.
func (r *Reader) readFile(f file, q Query, yield func(Span) bool) bool {
	r.mu.Lock()
	whole, missed := r.misses[search{f, q.Name}]
	r.mu.Unlock()
	if missed && q.First <= whole.First && whole.Last <= q.Last {
		return yield(whole)
	}
	data, _ := os.ReadFile(f.path) // after an error, use whatever was read
	records := parse(data)
	if len(records) == 0 {
		return true
	}
	first, last := records[0], records[len(records)-1]
	if q.Backward {
		slices.Reverse(records)
	}
	var words [][]byte
	for _, word := range q.Words {
		words = append(words, []byte(word))
	}
	unselected := uint64(0)
	for _, rec := range records {
		if rec.index < q.First || rec.index > q.Last {
			continue
		}
		entry, err := q.selected(rec, words)
		if err != nil {
			continue
		}
		if entry == nil {
			unselected++
		}
		if !yield(Span{rec.index, rec.index, rec.appendedMS, rec.appendedMS, entry}) {
			return false
		}
	}
	if q.Name != "" && unselected == last.index-first.index+1 {
		r.remember(search{f, q.Name}, Span{first.index, last.index, first.appendedMS, last.appendedMS, nil})
	}
	return true
}

func (r *Reader) remember(miss search, whole Span) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.misses) >= rememberedMisses {
		clear(r.misses)
	}
	r.misses[miss] = whole
}

// selected decodes one line of a journal file, or returns nil if the query does not match it.
func (q Query) selected(rec record, words [][]byte) (*Entry, error) {
	has := func(word []byte) bool { return bytes.Contains(rec.body, word) }
	if rec.appendedMS < q.SinceMS {
		return nil, nil
	}
	if words != nil && !slices.ContainsFunc(words, has) {
		return nil, nil
	}
	entry := &Entry{Index: rec.index, AppendedMS: rec.appendedMS}
	if err := json.Unmarshal(rec.body, entry); err != nil || !q.matches(entry) {
		return nil, err
	}
	return entry, nil
}

func (q Query) matches(entry *Entry) bool { return q.Match == nil || q.Match(entry) }
