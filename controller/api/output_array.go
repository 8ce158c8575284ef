package api

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"sync"
	"time"

	"rcd/controller/api/auth"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/raftnode"
	"rcd/relay"
	"rcd/wire"
	"rcd/wire/errorlog"
)

// Limits on reading the logs of each job when the jobs of a job array are listed.
const (
	// lastLineBytes is how much of the end of a job's logs is searched for the last line.
	lastLineBytes = 8 << 10
	// lastLineRoom is how much of a line fits beside an ellipsis.
	lastLineRoom = wire.MaxLastLine - len("…")
	// resultLineBytes is how far back to search a job's logs for the last ordinary line when they
	// end in a progress bar. Python's tqdm writes this much in about an hour.
	resultLineBytes = 4 << 20
	// membersWithin is how long a request keeps starting new log reads; the remaining jobs go on
	// the next page. It is short because clients retry on another controller after 1 s. Reads that
	// have already started may continue until searchTimeout.
	membersWithin = 400 * time.Millisecond
	// memberReaders is the number of jobs whose logs are read concurrently.
	memberReaders = 8
)

// readMembers calls read concurrently for each wanted index below count. It works in order until
// membersWithin has elapsed or the page is full, and returns the number of members that it handled,
// which is at least 1 unless count is 0.
func readMembers(r *http.Request, count int, wanted func(i int) bool, full func() bool, read func(i int)) (n int) {
	var reading sync.WaitGroup
	defer reading.Wait()
	begun, slots := time.Now(), make(chan struct{}, memberReaders)
	for i := range count {
		if !wanted(i) {
			continue
		}
		slots <- struct{}{}
		if i > 0 && (time.Since(begun) > membersWithin || full() || r.Context().Err() != nil) {
			return i
		}
		reading.Go(func() {
			defer func() { <-slots }()
			read(i)
		})
	}
	return count
}

// hasLogsFor reports whether a job's logs are stored, and the caller may read them.
func (v *view) hasLogsFor(who auth.Identity, job *model.Job) bool {
	return !job.Stdio.Attached() && v.checkStream(who, job, "", false) == nil
}

// addLastLines sets the last log line of each job in a job array listing: members[i] describes the
// job rows[i]. It returns the number of jobs that it handled; see readMembers.
func (s *server) addLastLines(r *http.Request, v *view, who auth.Identity, rows []*model.Job, members []wire.ArrayMember) (n int) {
	wanted := func(i int) bool { return mayHaveOutput(rows[i]) }
	return readMembers(r, len(rows), wanted, func() bool { return false }, func(i int) {
		found := false
		if v.hasLogsFor(who, rows[i]) {
			members[i].LastLine, found = s.lastLine(r, who, rows[i])
		}
		members[i].LastLineMissing = !found
	})
}

// mayHaveOutput reports whether a job has started and its logs are not known to be empty.
func mayHaveOutput(job *model.Job) bool {
	if job.State.Terminal() && job.OutputKnown {
		return job.OutputLength > 0
	}
	return job.StartedAtMS != 0
}

// lastLine returns the last line of a job's logs, or the exception with which it has failed. It
// returns false if the end of the logs is unavailable.
// If a running job's host does not respond, it returns the last line of the controllers' copy.
func (s *server) lastLine(r *http.Request, who auth.Identity, job *model.Job) (string, bool) {
	ctx, cancel := context.WithTimeout(r.Context(), searchTimeout)
	defer cancel()
	r = r.WithContext(ctx)
	if job.State.Terminal() && job.OutputKnown {
		length := int64(job.OutputLength)
		end, _ := s.readEnd(r, who, job, lastLineBytes, length, length)
		if end.next != length {
			return "", false
		}
		if job.State == model.JobSucceeded {
			return s.beforeBars(r, who, job, end).line(), true
		}
		exception := errorlog.Exception(new(wireJob(who, job)), string(end.bytes))
		return cmp.Or(textfmt.Ellipsis(exception, lastLineRoom), end.line()), true
	}
	near := s.backend.Copied(job)
	end, complete := s.readEnd(r, who, job, lastLineBytes, near, near+searchStep)
	if end.next == near+searchStep { // the controller's copy is far behind or missing
		search, err := s.newSearch(r, who, output{job: job})
		if err != nil {
			return "", false
		}
		end, complete = s.readEnd(r, who, job, lastLineBytes, search.near, search.end)
	}
	// If nothing was read, conclude that the logs are empty only for an unfinished job. A finished
	// job's logs may have been lost with its host.
	seenAll := complete && !job.State.Terminal()
	return end.line(), len(end.bytes) > 0 || seenAll
}

// beforeBars returns the tail of a finished job's logs with trailing progress bars removed, reading
// further back if necessary. last is the tail that the caller has already read. It is returned
// unchanged if no ordinary line is found before the progress bars.
func (s *server) beforeBars(r *http.Request, who auth.Identity, job *model.Job, last *outputEnd) *outputEnd {
	for end := last; end.next == last.next; {
		text := string(end.bytes)
		rest := textfmt.TrimBars(text)
		line, first := textfmt.LastLine(rest)
		switch {
		case len(rest) == len(text) && line != "":
			return end
		case line != "" && (!first || !end.cut): // a partial line may be the tail of a progress bar
			return &outputEnd{bytes: end.bytes[:len(rest)], cut: end.cut}
		case !end.cut || end.size >= resultLineBytes:
			return last
		}
		end, _ = s.readEnd(r, who, job, 8*end.size, last.next, last.next)
	}
	return last
}

// readEnd reads a job's logs in the byte range [near-size, limit), without waiting for new data,
// and keeps the last size bytes. It reports whether it reached limit or the end of the logs.
func (s *server) readEnd(r *http.Request, who auth.Identity, job *model.Job, size int, near, limit int64) (*outputEnd, bool) {
	from := max(near-int64(size), 0)
	end := &outputEnd{size: size, next: from, cut: from > 0}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	// Try to read the logs on this controller, which avoids allocating a network stream and its
	// buffers. If only the leader can read them, ask the leader.
	source, err := s.source(ctx, output{job: job, offset: from, until: limit})
	if errors.Is(err, raftnode.ErrNotLeader) {
		remote := &search{server: s, request: r, who: who, want: output{job: job}, end: math.MaxInt64}
		_, err := remote.read(from, limit, func(data relay.Data) bool {
			end.add(data)
			return true
		})
		return end, err == nil && !remote.silent
	}
	for err == nil {
		var record relay.Record
		record, err = source.Next(ctx)
		switch record := record.(type) {
		case relay.Data:
			end.add(record)
		case relay.End:
			return end, !record.Unread
		}
	}
	return end, false
}

// outputEnd is a buffer for the tail of a job's logs. It keeps the last size bytes passed to add.
type outputEnd struct {
	size   int // maximum length of bytes
	bytes  []byte
	next   int64 // log offset just past the end of bytes
	cut    bool  // the logs have earlier data that is not in bytes
	stream wire.Stream
}

func (e *outputEnd) add(data relay.Data) {
	switch {
	case len(data.Bytes) == 0:
		return
	case data.Offset != e.next: // part of the logs is missing, so discard what came before
		e.bytes, e.cut = e.bytes[:0], true
	case len(e.bytes) > 0 && data.Stream != e.stream: // do not join stdout text to a progress bar on stderr
		e.bytes = append(e.bytes, '\n')
	}
	e.bytes, e.next, e.stream = append(e.bytes, data.Bytes...), data.Offset+int64(len(data.Bytes)), data.Stream
	if extra := len(e.bytes) - e.size; extra > 0 {
		e.bytes, e.cut = e.bytes[extra:], true
	}
}

// line returns the last line, shortened to wire.MaxLastLine bytes. An ellipsis marks omitted text.
func (e *outputEnd) line() string {
	line, first := textfmt.LastLine(string(e.bytes))
	if line == "" || !first || !e.cut {
		return textfmt.Ellipsis(line, lastLineRoom)
	}
	return "…" + textfmt.Bytes(line[max(len(line)-lastLineRoom, 0):], lastLineRoom)
}
