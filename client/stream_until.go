package client

import (
	"bytes"
	"context"
	"errors"
	"time"

	"rcd/relay"
	"rcd/wire"
)

var (
	// errUntilReached ends a stream whose remaining output is after LogsOptions.Until.
	errUntilReached = errors.New("the end of the period was reached")

	errTimesUnknown = &APIError{Code: wire.CodeTimesUnknown, Message: "an older agent stored these logs without timestamps; omit --until"}
)

// writeUntil wraps write so that it returns errUntilReached at the first line that begins at or
// after until. A carriage return also ends a line, so each update of a progress bar counts as one.
func writeUntil(until time.Time, write func(context.Context, relay.Record) error) func(context.Context, relay.Record) error {
	inLine := false
	return func(ctx context.Context, record relay.Record) error {
		data, ok := record.(relay.Data)
		if !ok {
			return write(ctx, record)
		}
		for ms, part := range data.Parts() {
			if ms == 0 {
				return errTimesUnknown
			}
			if ms >= until.UnixMilli() {
				if !inLine {
					return errUntilReached
				}
				if end := bytes.IndexAny(part.Bytes, "\r\n"); end >= 0 {
					part.Bytes = part.Bytes[:end+1]
				}
			}
			part.Times = []wire.Stamp{{Offset: part.Offset, MS: ms}}
			if err := write(ctx, part); err != nil {
				return err
			}
			last := part.Bytes[len(part.Bytes)-1]
			if inLine = last != '\n' && last != '\r'; !inLine && ms >= until.UnixMilli() {
				return errUntilReached
			}
		}
		return nil
	}
}
