package api

import (
	"context"
	"slices"

	"rcd/wire"
)

// maxSearchedBack limits a search for the newest lines of the log, in decoded entries.
const maxSearchedBack = 10_000

// addNewest adds the last n lines of a filter before an index, or for 0 at the end of the log. An entry is
// never split, so there can be more.
func (w *logWalk) addNewest(ctx context.Context, out *wire.RaftLog, filter LogFilter, before uint64, n int) {
	if before == 0 || before > out.Last {
		before = out.Last + 1
	}
	q := filter.query(1, before-1)
	q.Backward = true
	searched := 0
	for entry := range w.entries(ctx, q, w.fromRaft(filter)) {
		if len(out.Entries) >= n || searched == maxSearchedBack {
			out.More = true
			break
		}
		searched++
		out.Entries = slices.Insert(out.Entries, 0, filter.lines(entry)...)
	}
	out.Next = max(w.rest.Last+1, min(out.First, before))
}

// addPage adds the lines of n entries from an index on, or for 0 those of the last n. With a filter, it
// searches a page, and 0 is the start of the log.
func (w *logWalk) addPage(ctx context.Context, out *wire.RaftLog, filter LogFilter, since uint64, n int) {
	filtered := filter != LogFilter{}
	if filtered {
		n = maxEntries
	} else if since == 0 {
		since = out.Last - min(uint64(n), out.Last) + 1
	}
	since = max(since, 1)
	for entry := range w.entries(ctx, filter.query(since, out.Last), w.fromRaft(filter)) {
		if n == 0 || filtered && len(out.Entries) >= maxEntries {
			break
		}
		n--
		out.Entries = append(out.Entries, filter.lines(entry)...)
	}
	out.Next = max(since, min(w.rest.First, w.applied+1))
	out.More = filtered && out.Next > since && out.Next <= w.applied
}
