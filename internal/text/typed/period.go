package typed

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"
)

var (
	clockLayouts = []string{"15:04", time.TimeOnly}
	dateLayouts  = []string{time.DateOnly, "2006-01-02 15:04", time.DateTime, "2006-01-02T15:04", "2006-01-02T15:04:05", time.RFC3339}
)

// Clock returns the most recent time at which the clocks in the zone of now showed text, such as
// 03:00 or 14:30:15. That is yesterday if the time is later than now.
func Clock(text string, now time.Time) (at time.Time, ok bool) {
	if at, ok = clockOn(text, now, 0); ok && at.After(now) {
		return clockOn(text, now, -1)
	}
	return at, ok
}

// clockOn parses text as a time of day, and returns that time on the date that is days after day.
// It counts calendar days, because a day is not always 24 hours long.
func clockOn(text string, day time.Time, days int) (time.Time, bool) {
	c, ok := parseAny(clockLayouts, text, time.UTC)
	if _, err := DurationNotTime(text); err == nil { // such as 2:00:00
		return time.Time{}, false
	}
	return time.Date(day.Year(), day.Month(), day.Day()+days, c.Hour(), c.Minute(), c.Second(), c.Nanosecond(), day.Location()), ok
}

func parseAny(layouts []string, text string, zone *time.Location) (time.Time, bool) {
	for _, layout := range layouts {
		if at, err := time.ParseInLocation(layout, strings.TrimSpace(text), zone); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}

// Time parses a time of day as Clock does, or a date with an optional time. Text without a time
// zone is in the zone of now.
func Time(text string, now time.Time) (at time.Time, ok bool) {
	if at, ok := Clock(text, now); ok {
		return at, true
	}
	return parseAny(dateLayouts, text, now.Location())
}

// Period parses the values of --since and --until. Each is a Time, a duration before now, or "",
// which yields the zero time. until is exclusive, and always after since.
func Period(sinceText, untilText string, now time.Time) (since, until time.Time, err error) {
	since, sinceErr := pastTime("--since", sinceText, now)
	until, untilErr := pastTime("--until", untilText, now)
	if err = cmp.Or(sinceErr, untilErr); err != nil || since.IsZero() || until.IsZero() {
		return since, until, err
	}
	// At 03:30, --since 03:00 --until 04:00 means the current hour.
	if next, isClock := clockOn(untilText, until, 1); isClock && !until.After(since) {
		until = next
	}
	if !until.After(since) {
		const layout = time.DateTime + " MST"
		err = fmt.Errorf("--until (%s) is not after --since (%s); swap them, or add dates", until.Format(layout), since.Format(layout))
	}
	return since, until, err
}

func pastTime(flag, text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if at, ok := Time(text, now); ok {
		return at, nil
	}
	ago, err := Duration(text)
	switch {
	case err == nil && ago >= 0:
		return now.Add(-ago), nil
	case errors.Is(err, ErrAmbiguous):
		return time.Time{}, fmt.Errorf("%s: %w", flag, err)
	}
	return time.Time{}, fmt.Errorf("%s is %.40q; use a duration such as 2h, a time of day such as 03:00, or a date such as '2026-03-01 12:00'", flag, text)
}
