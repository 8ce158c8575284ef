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

// writeUntil passes output on until a line begins at or after a time, and then returns errUntilReached.
// Each state of a progress bar counts as a line.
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
