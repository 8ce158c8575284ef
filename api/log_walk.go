package api

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"rcd/api/internal/audit"
	"rcd/api/internal/auth"
	"rcd/api/internal/eventlog"
	"rcd/api/internal/journal"
	"rcd/raftnode/inspect"
	"rcd/wire"
)

// entriesAtOnce is the number of entries in one read of the Raft log.
const entriesAtOnce = 200

// raftEntries returns the entries that the Raft log has in the range of a query, in its order.
func raftEntries(read func(since uint64, n int) (LogPage, error), q journal.Query) iter.Seq2[inspect.Entry, error] {
	return func(yield func(inspect.Entry, error) bool) {
		for q.First <= q.Last {
			from, n := q.First, min(entriesAtOnce, q.Last-q.First+1)
			order := slices.All[[]inspect.Entry]
			if q.Backward {
				from, order = q.Last-n+1, slices.Backward
			}
			page, err := read(from, int(n))
			if err != nil {
				yield(inspect.Entry{}, err)
				return
			}
			found := false
			for _, entry := range order(page.Entries) {
				if entry.Index < q.First || entry.Index > q.Last {
					continue
				}
				if !yield(entry, nil) {
					return
				}
				_, q = q.Split(entry.Index, entry.Index)
				found = true
			}
			if !found {
				return
			}
		}
	}
}

// logWalk is one pass through what a controller has of the log. It reads the newest entries from the Raft
// log and from memory, and older ones from the journal. The former also fill the gaps of the journal.
type logWalk struct {
	s       *server
	raft    LogPage // only the bounds
	applied uint64

	rest     journal.Query // the part that the pass has not reached
	passedMS int64         // time of the entry before that part; 0: unknown
	gaps     []wire.LogGap // in the part that it has passed, oldest first
	err      error
}

// spanSource returns the spans of a range without the journal.
type spanSource func(journal.Query) iter.Seq[journal.Span]

func (s *server) newLogWalk() (*logWalk, error) {
	applied := lastApplied(s.backend.Events(), s.backend.Decisions())
	page, err := s.backend.RaftLog(0, 1)
	return &logWalk{s: s, raft: page, applied: applied}, err
}

// earliest returns the first index of the journal, or the given one if that is earlier. 0 means none.
func (w *logWalk) earliest(index uint64) uint64 {
	if w.s.Journal == nil {
		return index
	}
	first := w.s.Journal.reader.First()
	return min(cmp.Or(first, index), cmp.Or(index, first))
}

// entries returns the entries that a query may select. If the caller stops at an entry, rest begins with
// that entry. Check err afterwards.
func (w *logWalk) entries(ctx context.Context, q journal.Query, recent spanSource) iter.Seq[*journal.Entry] {
	return func(yield func(*journal.Entry) bool) {
		w.rest = q
		pass := func(span journal.Span) bool {
			if err := turnOf(ctx).Yield(ctx, logWalkBytes); err != nil { // a search can take seconds
				w.err = err
				return false
			}
			return w.pass(span, yield)
		}
		fill := func(part journal.Query) bool {
			if part.First > part.Last {
				return true
			}
			for span := range recent(part) {
				if !pass(span) {
					return false
				}
			}
			return w.err == nil
		}
		old := q
		old.Last = min(q.Last, w.wholeFrom()-1)
		if before, _ := q.Split(old.First, old.Last); !fill(before) {
			return
		}
		if w.s.Journal != nil && old.First <= old.Last {
			releaseSlot(ctx, logWalkBytes) // Read waits for other searches, and they wait for slots
			for span := range w.s.Journal.reader.Read(ctx, old) {
				if before, _ := w.rest.Split(span.First, span.Last); !fill(before) || !pass(span) {
					return
				}
			}
		}
		w.err = ctx.Err()
		if w.err == nil && fill(w.rest) {
			w.skip(w.rest, 0)
		}
	}
}

// wholeFrom returns the index from which on the journal adds nothing.
func (w *logWalk) wholeFrom() uint64 {
	return max(w.raft.First, eventlog.Known(w.s.backend.Events()), audit.Known(w.s.backend.Decisions()))
}

// pass advances over a span, and reports whether to continue.
func (w *logWalk) pass(span journal.Span, yield func(*journal.Entry) bool) bool {
	nearMS, farMS := span.FirstMS, span.LastMS
	if w.rest.Backward {
		nearMS, farMS = farMS, nearMS
	}
	missing, rest := w.rest.Split(span.First, span.Last)
	w.skip(missing, nearMS)
	if e := span.Entry; e != nil {
		if !yield(e) {
			return false
		}
		if e.EffectsUnknown {
			w.gaps = wire.AddGap(w.gaps, wire.LogGap{First: e.Index, Last: e.Index, From: gapTime(nearMS), Until: gapTime(nearMS), OnlyEffects: true})
		}
	}
	w.rest, w.passedMS = rest, farMS
	return true
}

// skip advances over missing entries, and records them if they may be in the requested time. nextMS is the
// time of the entry that the pass reaches next.
func (w *logWalk) skip(missing journal.Query, nextMS int64) {
	if missing.First > missing.Last {
		return
	}
	_, w.rest = w.rest.Split(missing.First, missing.Last)
	fromMS, untilMS := w.passedMS, nextMS
	if missing.Backward {
		fromMS, untilMS = untilMS, fromMS
	}
	last := min(missing.Last, w.applied) // later entries can still be replaced
	if missing.First <= last && (untilMS == 0 || untilMS >= missing.SinceMS) {
		w.gaps = wire.AddGap(w.gaps, wire.LogGap{First: missing.First, Last: last, From: gapTime(fromMS), Until: gapTime(untilMS)})
	}
}

func gapTime(ms int64) *time.Time {
	if ms == 0 {
		return nil
	}
	return new(time.UnixMilli(ms).UTC())
}

// fromRaft returns the Raft log as a source. Entries that the filter omits as routine have no lines.
func (w *logWalk) fromRaft(f LogFilter) spanSource {
	backend := w.s.backend
	return func(q journal.Query) iter.Seq[journal.Span] {
		return func(yield func(journal.Span) bool) {
			for entry, err := range raftEntries(backend.RaftLog, q) {
				if err != nil {
					w.err = err
					return
				}
				at := unixMS(entry.Appended)
				span := journal.Span{First: entry.Index, Last: entry.Index, FirstMS: at, LastMS: at}
				if at >= q.SinceMS {
					span.Entry = &journal.Entry{Index: entry.Index}
					if !f.NoRoutine || !onlyRoutine(entry, eventlog.OfEntry(eventlog.All(backend.Events()), entry.Index)) {
						span.Entry = printRecent(entry, backend.Events(), backend.Decisions(), auth.Table(w.s.Access))
					}
					span.Entry.EffectsUnknown = entry.Index < eventlog.Known(backend.Events())
				}
				if !yield(span) {
					return
				}
			}
		}
	}
}
