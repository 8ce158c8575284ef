package api

import (
	"context"
	"errors"
	"math"
	"net/http"
	"sync"
	"time"

	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/raftnode"
	"rcd/relay"
	"rcd/wire"
)

// Limits of the last lines in one page of an array's members.
const (
	// lastLineBytes is how much of the end of an output is searched for its last line.
	lastLineBytes = 8 << 10
	// resultLineBytes is how far the search goes back for a line before a progress bar. tqdm writes that much
	// in about an hour.
	resultLineBytes = 4 << 20
	// lastLinesWithin is the time after which no further output is opened. Clients repeat a read at another
	// controller after 1 s. An output that is open has searchTimeout.
	lastLinesWithin = 400 * time.Millisecond
	// lastLineReaders is the number of outputs that are open at a time.
	lastLineReaders = 8
)

// addLastLines sets the last lines of the members of rows, in order, until the time is up. It returns how many
// members are complete, at least one of any.
func (s *server) addLastLines(r *http.Request, v *view, who Identity, rows []*model.Job, members []wire.ArrayMember) (n int) {
	var reading sync.WaitGroup
	defer reading.Wait()
	begun, slots := time.Now(), make(chan struct{}, lastLineReaders)
	for i, job := range rows {
		switch {
		case !mayHaveOutput(job):
		case job.Stdio.Attached() || v.checkStream(who, job, "", false) != nil:
			members[i].LastLineMissing = true
		default:
			slots <- struct{}{}
			if i > 0 && (time.Since(begun) > lastLinesWithin || r.Context().Err() != nil) {
				return i
			}
			reading.Go(func() {
				defer func() { <-slots }()
				line, ok := s.lastLine(r, who, job)
				members[i].LastLine, members[i].LastLineMissing = line, !ok
			})
		}
	}
	return len(rows)
}

// mayHaveOutput reports whether a job has run, and is not known to have written nothing.
func mayHaveOutput(job *model.Job) bool {
	if job.State.Terminal() && job.OutputKnown {
		return job.OutputLength > 0
	}
	return job.StartedAtMS != 0
}

// lastLine returns the last line of the output of a job, or false if its end is not available. If the host of a running
// job does not respond, it is the last line that was copied.
func (s *server) lastLine(r *http.Request, who Identity, job *model.Job) (string, bool) {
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
			end = s.beforeBars(r, who, job, end)
		}
		return end.line(), true
	}
	near := s.backend.Copied(job)
	end, complete := s.readEnd(r, who, job, lastLineBytes, near, near+searchStep)
	if end.next == near+searchStep { // the copy is far behind, or there is none
		search, err := s.newSearch(r, who, output{job: job})
		if err != nil {
			return "", false
		}
		end, complete = s.readEnd(r, who, job, lastLineBytes, search.near, search.end)
	}
	// Empty logs prove nothing for a finished job: its host may have been lost.
	seenAll := complete && !job.State.Terminal()
	return end.line(), len(end.bytes) > 0 || seenAll
}

// beforeBars returns the end of a complete output without the progress bars that follow its last other line. It
// returns last, the end with them, if it finds no such line.
func (s *server) beforeBars(r *http.Request, who Identity, job *model.Job, last *outputEnd) *outputEnd {
	for end := last; end.next == last.next; {
		text := string(end.bytes)
		rest := textfmt.TrimBars(text)
		line, first := textfmt.LastLine(rest)
		switch {
		case len(rest) == len(text) && line != "":
			return end
		case line != "" && (!first || !end.cut): // a line that is cut may be the end of a bar
			return &outputEnd{bytes: end.bytes[:len(rest)], cut: end.cut}
		case !end.cut || end.size >= resultLineBytes:
			return last
		}
		end, _ = s.readEnd(r, who, job, 8*end.size, last.next, last.next)
	}
	return last
}

// readEnd reads the existing output of a job from size bytes before near, up to limit. It reports whether it
// has reached its end or the limit.
func (s *server) readEnd(r *http.Request, who Identity, job *model.Job, size int, near, limit int64) (*outputEnd, bool) {
	from := max(near-int64(size), 0)
	end := &outputEnd{size: size, next: from, cut: from > 0}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	// A local source needs no stream with its buffers.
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

// outputEnd contains the last bytes of the data that was added.
type outputEnd struct {
	size   int // limits bytes
	bytes  []byte
	next   int64 // offset after bytes
	cut    bool  // the output does not begin with bytes
	stream wire.Stream
}

func (e *outputEnd) add(data relay.Data) {
	switch {
	case len(data.Bytes) == 0:
		return
	case data.Offset != e.next: // after a gap
		e.bytes, e.cut = e.bytes[:0], true
	case len(e.bytes) > 0 && data.Stream != e.stream: // a result on stdout does not continue a progress bar on stderr
		e.bytes = append(e.bytes, '\n')
	}
	e.bytes, e.next, e.stream = append(e.bytes, data.Bytes...), data.Offset+int64(len(data.Bytes)), data.Stream
	if extra := len(e.bytes) - e.size; extra > 0 {
		e.bytes, e.cut = e.bytes[extra:], true
	}
}

// line returns the last line in at most wire.MaxLastLine bytes. … stands for a part that is left out.
func (e *outputEnd) line() string {
	const room = wire.MaxLastLine - len("…")
	line, first := textfmt.LastLine(string(e.bytes))
	if line == "" || !first || !e.cut {
		return textfmt.Ellipsis(line, room)
	}
	return "…" + textfmt.Bytes(line[max(len(line)-room, 0):], room)
}
