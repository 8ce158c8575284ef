package api

import (
	"context"
	"slices"

	"rcd/wire"
)

// maxSearchedBack is the most entries that one log search decodes.
const maxSearchedBack = 10_000

// addNewest adds to out the last n log lines that match filter and have a Raft log index less than
// before. If before is 0, the search starts at the end of the log. A Raft log entry has one line
// per command and is never split, so addNewest can add more than n lines.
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
		lines, omitted := filter.lines(entry)
		out.Entries = slices.Insert(out.Entries, 0, lines...)
		out.Omitted += omitted
	}
	out.Next = max(w.rest.Last+1, min(out.First, before))
}

// addPage adds one page of the log to out, reading forward. Normally, a page has n Raft log entries
// starting at index since, or the last n entries if since is 0. Entries hidden by
// filter.NoTransfers or filter.NoLabels do not count toward n. If filter has any other field set,
// addPage ignores n and searches up to maxEntries entries, and a since of 0 means the start of the
// log.
func (w *logWalk) addPage(ctx context.Context, out *wire.RaftLog, filter LogFilter, since uint64, n int) {
	filtered := filter != LogFilter{NoTransfers: filter.NoTransfers, NoLabels: filter.NoLabels}
	switch {
	case filtered:
		n = maxEntries
	case since == 0 && (filter.NoTransfers || filter.NoLabels):
		since = firstOfLast(ctx, *w, filter, out.Last, n)
	case since == 0:
		since = out.Last - min(uint64(n), out.Last) + 1
	}
	since = max(since, 1)
	searched := 0
	for entry := range w.entries(ctx, filter.query(since, out.Last), w.fromRaft(filter)) {
		lines, omitted := filter.lines(entry)
		counts := filtered || len(lines) > 0
		countReached := counts && n == 0
		pageFull := filtered && len(out.Entries) >= maxEntries
		full := countReached || pageFull
		if full || searched == maxSearchedBack {
			break
		}
		searched++
		if counts {
			n--
		}
		out.Entries = append(out.Entries, lines...)
		out.Omitted += omitted
	}
	out.Next = max(since, min(w.rest.First, w.applied+1))
	stoppedEarly := n > 0 && searched == maxSearchedBack
	continues := filtered || stoppedEarly
	out.More = continues && out.Next > since && out.Next <= w.applied
}

// firstOfLast returns the Raft log index at which the last n entries that match filter begin,
// searching backward from index last. If it finds fewer than n, it returns the lowest index that it
// searched. It takes w by value so that the caller's position in the log does not change.
func firstOfLast(ctx context.Context, w logWalk, filter LogFilter, last uint64, n int) uint64 {
	q := filter.query(last-min(maxSearchedBack, last)+1, last)
	q.Backward = true
	for entry := range w.entries(ctx, q, w.fromRaft(filter)) {
		if lines, _ := filter.lines(entry); len(lines) > 0 {
			n--
		}
		if n == 0 {
			return entry.Index
		}
	}
	return q.First
}
