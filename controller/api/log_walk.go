package api

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"rcd/controller/api/audit"
	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/controller/api/journal"
	"rcd/controller/api/logtext"
	"rcd/raftnode/inspect"
	"rcd/wire"
)

// entriesAtOnce is the number of entries in one read of the Raft log.
const entriesAtOnce = 200

// raftEntries iterates over the Raft log entries in q's index range, in q's direction.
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

// logWalk is a single pass over a controller's log history. It reads recent entries from the Raft
// log and memory, and older ones from the journal, the readable history on disk. Where the journal
// has a gap, it falls back to the Raft log and memory.
type logWalk struct {
	s       *server
	raft    LogPage // used only for the Raft log's first and last indexes
	applied uint64

	rest     journal.Query // the range that remains to be read
	passedMS int64         // Unix time of the last entry visited, or 0 if unknown
	gaps     []wire.LogGap // gaps found so far, oldest first
	err      error
}

// spanSource iterates over the spans (runs of consecutive log entries) in a query's range. It reads
// the Raft log or memory, not the journal files.
type spanSource func(journal.Query) iter.Seq[journal.Span]

func (s *server) newLogWalk() (*logWalk, error) {
	applied := logtext.LastApplied(s.backend.Events(), s.backend.Decisions())
	page, err := s.backend.RaftLog(0, 1)
	return &logWalk{s: s, raft: page, applied: applied}, err
}

// earliest returns index or the first Raft log index in the on-disk journal, whichever is lower. An
// index of 0 means "no entries", and is returned only if both are 0.
func (w *logWalk) earliest(index uint64) uint64 {
	if w.s.Journal == nil {
		return index
	}
	first := w.s.Journal.reader.First()
	return min(cmp.Or(first, index), cmp.Or(index, first))
}

// entries iterates over the log entries that may match q. It reads the on-disk journal for old
// entries, and calls recent for newer ones and for those that the journal lacks. If the caller
// stops early, w.rest starts at the entry where it stopped. Check w.err afterward.
func (w *logWalk) entries(ctx context.Context, q journal.Query, recent spanSource) iter.Seq[*journal.Entry] {
	return func(yield func(*journal.Entry) bool) {
		w.rest = q
		pass := func(span journal.Span) bool {
			if err := turnOf(ctx).Yield(ctx, logWalkBytes); err != nil { // let other reads run: a search can take seconds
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
			// Give up this request's permit to run (see takeSlot), to avoid a deadlock: Read can
			// wait for other searches, and those need a permit to finish.
			releaseSlot(ctx, logWalkBytes)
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

// wholeFrom returns the first Raft log index from which the entries, their events and their
// outcomes are all still in the Raft log or in memory. Only earlier entries must be read from the
// on-disk journal.
func (w *logWalk) wholeFrom() uint64 {
	return max(w.raft.First, eventlog.Known(w.s.backend.Events()), audit.Known(w.s.backend.Decisions()))
}

// pass advances the walk over span, a run of consecutive log entries, and records any missing
// entries before it as a gap. It yields the span's matching entry, if there is one, and reports
// whether the walk should continue.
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

// skip advances past missing entries, and records them as a gap if they may fall in the requested
// time range. nextMS is the time of the next entry that the walk will reach.
func (w *logWalk) skip(missing journal.Query, nextMS int64) {
	if missing.First > missing.Last {
		return
	}
	_, w.rest = w.rest.Split(missing.First, missing.Last)
	fromMS, untilMS := w.passedMS, nextMS
	if missing.Backward {
		fromMS, untilMS = untilMS, fromMS
	}
	last := min(missing.Last, w.applied) // unapplied entries are not a gap: Raft may still replace them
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

// fromRaft returns a function that reads ranges of entries from the Raft log. If f hides routine
// background entries, the function saves the work of formatting them and yields them without text.
func (w *logWalk) fromRaft(f LogFilter) spanSource {
	backend := w.s.backend
	return func(q journal.Query) iter.Seq[journal.Span] {
		return func(yield func(journal.Span) bool) {
			for entry, err := range raftEntries(backend.RaftLog, q) {
				if err != nil {
					w.err = err
					return
				}
				at := logtext.UnixMS(entry.Appended)
				span := journal.Span{First: entry.Index, Last: entry.Index, FirstMS: at, LastMS: at}
				if at >= q.SinceMS {
					span.Entry = &journal.Entry{Index: entry.Index}
					if !f.NoRoutine || !logtext.OnlyRoutine(entry, eventlog.OfEntry(eventlog.All(backend.Events()), entry.Index)) {
						span.Entry = logtext.Recent(entry, backend.Events(), backend.Decisions(), auth.Table(w.s.Access))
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
