package api

import (
	"net/http"
	"slices"

	"rcd/api/internal/eventlog"
	"rcd/wire"
)

// Limits of a search for the newest lines of the log, in entries.
const (
	maxSearchedBack = 10_000
	entriesAtOnce   = 200
)

// newestLog responds with the result of newestLines.
func (s *server) newestLog(w http.ResponseWriter, r *http.Request, filter LogFilter, before uint64, n int) error {
	out, err := s.newestLines(filter, before, n)
	if err != nil {
		return err
	}
	if out.Last == 0 {
		return s.notInCluster(r.Context(), "no log to show")
	}
	return s.send(w, reply{status: http.StatusOK, body: out, leader: s.backend.Leader().ID})
}

// newestLines returns the last n lines of a filter before an index, or for 0 at the end of the log. An entry is
// never split, so there can be more. Last is 0 if this controller has no log.
func (s *server) newestLines(filter LogFilter, before uint64, n int) (wire.RaftLog, error) {
	page, err := s.backend.RaftLog(0, 1)
	if before == 0 || before > page.Last {
		before = page.Last + 1
	}
	out := wire.RaftLog{
		Node: s.NodeID, Commit: page.Commit, First: page.First, Last: page.Last,
		EffectsFrom: eventlog.Known(s.backend.Events()), Next: before, Entries: []wire.RaftEntry{},
	}
	first := max(page.First, 1)
	for err == nil && out.Next > first && len(out.Entries) < n && before-out.Next < maxSearchedBack {
		from := out.Next - min(entriesAtOnce, out.Next-first)
		page, err = s.backend.RaftLog(from, int(out.Next-from))
		for _, entry := range slices.Backward(page.Entries) {
			if entry.Index >= out.Next { // the start of the log was deleted meanwhile
				continue
			}
			if len(out.Entries) >= n {
				from = entry.Index + 1
				break
			}
			out.Entries = slices.Insert(out.Entries, 0, LogLines(entry, s.backend.Events(), s.backend.Decisions(), filter)...)
		}
		out.Next = from
	}
	out.More = out.Next > first
	return out, err
}
