package api

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"

	"rcd/controller/api/auth"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// Limits on the logs in a page of an array's members, in bytes.
const (
	// maxMemberLogs limits the logs of one member. Longer logs take more time to transfer than the
	// connection for a stream of their own takes to open.
	maxMemberLogs = 512 << 10
	// pageLogs is the total after which a page ends with the reads that have begun.
	pageLogs = 2 << 20
	// maxPageLogs is the resulting limit.
	maxPageLogs = pageLogs + memberReaders*maxMemberLogs
	// logPartBytes is what each wire.LogPart counts in addition to its data.
	logPartBytes = 128
)

var errLogsTooLong = errors.New("the logs are too long for a page")

// addLogs sets the logs of the members that the caller may read: members[i] describes the job
// rows[i]. It returns the number of jobs that it handled; see readMembers.
func (s *server) addLogs(r *http.Request, v *view, who auth.Identity, part logsPart, rows []*model.Job, members []wire.ArrayMember) (n int) {
	var total atomic.Int64
	wanted := func(i int) bool { return members[i].Result != wire.ArrayQueued && v.hasLogsFor(who, rows[i]) }
	return readMembers(r, len(rows), wanted, func() bool { return total.Load() >= pageLogs }, func(i int) {
		if logs, err := s.memberLogs(r, who, rows[i], part); err == nil { // otherwise the job's own route reports the error
			members[i].Logs = &logs.MemberLogs
			total.Add(int64(logs.size))
		}
	})
}

// memberLogs reads a part of the logs that a job has now, unless that takes too much time or memory.
func (s *server) memberLogs(r *http.Request, who auth.Identity, job *model.Job, part logsPart) (*logsBuffer, error) {
	ctx, cancel := context.WithTimeout(r.Context(), searchTimeout)
	defer cancel()
	r = r.WithContext(ctx)
	want, err := s.locate(r, who, job, part, nil)
	if err != nil {
		return nil, err
	}
	logs := &logsBuffer{times: part.times}
	_, _, err = relay.Follow(ctx, s.dialOutput(r, who, want, func() {}), want.offset, logs, relay.FollowOptions{})
	return logs, err
}

// logsBuffer is a relay.Sink that collects the logs of a member.
type logsBuffer struct {
	wire.MemberLogs
	times bool // keep the times of the data
	size  int  // towards maxMemberLogs
}

// Take adds a record, or returns an error if the logs do not belong in a page.
func (b *logsBuffer) Take(_ context.Context, record relay.Record) error {
	switch r := record.(type) {
	case relay.Data:
		if !b.times {
			r.Times = nil
		}
		for ms, part := range r.Parts() {
			b.add(wire.LogPart{Offset: part.Offset, Stderr: r.Stream == wire.StreamStderr, TimeMS: ms}, part.Bytes)
		}
	case relay.Gap:
		if !r.Redrawn() {
			b.add(wire.LogPart{Offset: r.From, Missing: r.To - r.From, Cause: r.Cause}, nil)
		}
	case relay.End:
		if r.Unread {
			return errors.New(r.Reason)
		}
		b.State, b.Complete, b.Reason = r.State, r.Complete, r.Reason
	}
	if b.size > maxMemberLogs {
		return errLogsTooLong
	}
	return nil
}

func (b *logsBuffer) add(part wire.LogPart, data []byte) {
	part.Data = append(part.Data, data...)
	b.Parts, b.size = append(b.Parts, part), b.size+logPartBytes+len(data)
}
