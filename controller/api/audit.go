package api

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"slices"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/journal"
	"rcd/controller/api/logtext"
	"rcd/internal/text/typed"
	"rcd/wire"
)

// audit lists the changes that clients requested, from the local log and the records of the lease table.
func (s *server) audit(w http.ResponseWriter, r *http.Request, _ auth.Identity) error {
	q := queryOf(r)
	index, who := uint64(q.int("index", 0, math.MaxInt64, 0)), q.Get("who")
	since, err := parseSince(q.Get("since"), time.Now())
	if err = cmp.Or(q.err, err); err != nil {
		return err
	}
	walk, err := s.newLogWalk()
	if err != nil {
		return err
	}
	if walk.raft.Last == 0 && walk.applied == 0 {
		return s.notInCluster(r.Context(), "no log to show")
	}
	out := wire.Audit{Node: s.NodeID, First: walk.earliest(walk.raft.First), From: firstTime(r.Context(), *walk)}
	search := journal.Query{First: max(index, 1), Last: walk.applied, SinceMS: logtext.UnixMS(since), Words: []journal.Word{journal.AnyChange}}
	if who != "" {
		search.Words = []journal.Word{journal.Value(who)}
	}
	searched := 0
	for entry := range walk.entries(r.Context(), search, walk.fromRaft(LogFilter{})) {
		if searched == maxEntries || len(out.Changes) >= maxEntries {
			break
		}
		searched++
		for i, line := range entry.Lines {
			if line.Change != nil && (who == "" || line.Change.Who == who) {
				change := wire.Change(*line.Change)
				change.Index, change.Position = entry.Index, i
				change.Time, change.Action = entry.Time, line.Kind
				change.Transfer = line.Transfer
				out.Changes = append(out.Changes, change)
			}
		}
	}
	if walk.err != nil {
		return walk.err
	}
	out.Next = walk.rest.First
	out.Gaps = slices.DeleteFunc(walk.gaps, func(g wire.LogGap) bool { return g.OnlyEffects })
	out.Changes = withRecords(out.Changes, auth.Table(s.Access), recordFilter{index: index, next: out.Next, since: since, who: who})
	out.More = out.Next > index && out.Next <= walk.applied
	return s.send(w, reply{status: http.StatusOK, body: out, leader: s.backend.Leader().ID})
}

// firstTime returns the time of the oldest entry, or "". It uses up its copy of the walk.
func firstTime(ctx context.Context, walk logWalk) string {
	timed := journal.Query{First: 1, Last: walk.raft.Last, SinceMS: 1} // the first entry of a cluster has no time
	for entry := range walk.entries(ctx, timed, walk.fromRaft(LogFilter{})) {
		return entry.Time
	}
	return ""
}

// parseSince returns the time that a duration before now, a time in RFC 3339 or a date in UTC means, or
// the zero time for "".
func parseSince(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if ago, err := typed.DurationNotTime(text); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	} else if _, isClock := typed.Clock(text, now); isClock {
		return time.Time{}, badRequest("since is %q, which is ambiguous without a date and time zone; use a time such as 2026-03-01T12:00:00Z, or a duration such as 2h", text)
	} else if errors.Is(err, typed.ErrAmbiguous) {
		return time.Time{}, badRequest("since: %v", err)
	}
	if day, err := time.Parse(time.DateOnly, text); err == nil {
		return day, nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return at, badRequest("since is %q; use a duration such as 2h or 7d, or a time such as 2026-03-01T12:00:00Z", text)
	}
	return at, nil
}
