package main

import (
	"slices"
	"strconv"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/text/typed"
	"rcd/wire"
)

// period is the value of --since and --until. Controllers apply since, and rc itself applies until,
// so that it works with controllers of every version.
type period struct {
	since string    // for the controllers
	until time.Time // exclusive; zero: no end
}

// parsePeriod parses the values of --since and --until, interpreting times in the local time zone.
// follow is the value of -f, which cannot be combined with --until.
func parsePeriod(since, until string, follow bool) (period, error) {
	if follow && until != "" {
		return period{}, &failure.Usage{Text: "-f and --until cannot be used together; omit one of them"}
	}
	now := time.Now()
	from, to, err := typed.Period(since, until, now)
	if err != nil {
		return period{}, &failure.Usage{Text: err.Error()}
	}
	// A duration is left to the controllers, because this machine's clock may be wrong.
	if _, isTime := typed.Time(since, now); isTime {
		since = from.Format(time.RFC3339Nano)
	}
	return period{since, to}, nil
}

// isIndex reports whether the value of a flag is a Raft log index.
func isIndex(text string) bool {
	_, err := strconv.ParseUint(text, 10, 63)
	return err == nil
}

// isAfter reports whether text, an RFC 3339 time, is at or after the end of the period. It returns
// false if text is invalid or the period has no end.
func (p period) isAfter(text string) bool {
	at, err := time.Parse(time.RFC3339, text)
	return err == nil && !p.until.IsZero() && !at.Before(p.until)
}

// gapsIn removes the gaps that begin after the period.
func (p period) gapsIn(gaps []wire.LogGap) []wire.LogGap {
	return slices.DeleteFunc(gaps, func(g wire.LogGap) bool { return g.From != nil && !p.until.IsZero() && !g.From.Before(p.until) })
}

// cutPage removes the items for which isAfter is true. passed is true if that removed the whole
// page, in which case later pages need not be read. A single late item is not enough, because
// timestamps can go backward after a clock correction.
func cutPage[T any](page []T, isAfter func(T) bool) (kept []T, passed bool) {
	kept = slices.DeleteFunc(page, isAfter)
	return kept, len(page) > 0 && len(kept) == 0
}
