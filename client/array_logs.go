package client

import (
	"context"
	"io"
	"strconv"

	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// ArrayLogs reads the logs of consecutive members of an array with one request per page of members.
// It holds one page at a time, and is not safe for concurrent use.
type ArrayLogs struct {
	client  *Client
	array   string
	last    uint64
	options LogsOptions
	page    []wire.ArrayMember // the members that were read ahead
}

// ArrayLogs returns a reader for the logs of an array's members. It reads ahead no further than the
// job with the ID last.
func (c *Client) ArrayLogs(array, last string, o LogsOptions) *ArrayLogs {
	number, _ := model.ParseJobID(last)
	return &ArrayLogs{client: c, array: array, last: number, options: o}
}

// Copy is LogsWith for a member. Call it for members in ascending order.
func (a *ArrayLogs) Copy(ctx context.Context, id string, out io.Writer) error {
	logs, err := a.find(ctx, id)
	if err != nil {
		return err
	}
	if logs == nil || (a.options.Follow && !logs.Complete) {
		return a.client.LogsWith(ctx, id, out, a.options)
	}
	text := newLogText(out, a.options)
	end := StreamEnd{State: logs.State, Complete: logs.Complete, Reason: logs.Reason}
	for _, part := range logs.Parts {
		if err := text.write(ctx, recordOf(part)); err != nil {
			return text.finish(end, &OutputError{Err: err})
		}
	}
	return text.finish(end, nil)
}

// find returns the logs of a member from its page, or nil if they need a stream of their own.
func (a *ArrayLogs) find(ctx context.Context, id string) (*wire.MemberLogs, error) {
	number, _ := model.ParseJobID(id)
	for len(a.page) > 0 {
		if first, _ := model.ParseJobID(a.page[0].JobID); first >= number {
			break
		}
		a.page = a.page[1:]
	}
	if len(a.page) == 0 {
		q := partOf(a.options.Tail, a.options.Since)
		q.Set("logs", "true")
		q.Set("skip_redrawn", strconv.FormatBool(a.options.skipsRedrawn()))
		q.Set("timestamps", strconv.FormatBool(a.options.Zone != nil || !a.options.Until.IsZero()))
		q.Set("cursor", id)
		q.Set("limit", strconv.FormatUint(max(a.last, number)-number+1, 10))
		request := Since{}.read(arrayPath(a.array, "/members"), q, a.client.followTimeout())
		request.follows = true // as patient as a stream
		page, _, err := fetch[wire.ArrayMembers](ctx, a.client, request)
		if err != nil {
			return nil, err
		}
		a.page = page.Members
	}
	if len(a.page) == 0 || a.page[0].JobID != id {
		return nil, nil
	}
	return a.page[0].Logs, nil
}

func recordOf(part wire.LogPart) relay.Record {
	if len(part.Data) == 0 {
		return relay.Gap{From: part.Offset, To: part.Offset + part.Missing, Cause: part.Cause}
	}
	data := relay.Data{Offset: part.Offset, Stream: wire.StreamStdout, Bytes: part.Data, Times: []wire.Stamp{{Offset: part.Offset, MS: part.TimeMS}}}
	if part.Stderr {
		data.Stream = wire.StreamStderr
	}
	return data
}
