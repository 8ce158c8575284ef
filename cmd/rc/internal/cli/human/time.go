package human

import (
	"strconv"
	"time"

	"rcd/internal/text/textfmt"
	"rcd/model"
)

// SecondsAgo prints an age. A negative age is caused by a wrong clock.
func SecondsAgo(seconds int64) string {
	if seconds < 0 {
		return Age(-seconds) + " in the future"
	}
	return Age(seconds) + " ago"
}

// LocalTime prints a time in the local time zone.
func LocalTime(t time.Time) string { return t.Local().Format(time.RFC3339) }

// Duration prints a duration in seconds: 0s, 1m30s, 26h. A negative one is the difference of two
// clocks, and is printed as 0s.
func Duration(d time.Duration) string { return model.FormatDuration(max(d, 0).Truncate(time.Second)) }

// About prints an estimate for a sentence: about 3 h.
func About(d time.Duration) string { return textfmt.About(int64(d / time.Second)) }

// Estimate prints an estimate for a table: 3h.
func Estimate(d time.Duration) string {
	return model.Seconds(textfmt.RoundEstimate(int64(d / time.Second)))
}

// Age prints a duration in its largest unit: 40s, 3m, 5h, 2d, 4mo. A negative one is 0s.
func Age(seconds int64) string {
	const minute, hour, day, month = 60, 3600, 86400, 30 * 86400
	switch {
	case seconds < minute:
		return strconv.FormatInt(max(seconds, 0), 10) + "s"
	case seconds < hour:
		return strconv.FormatInt(seconds/minute, 10) + "m"
	case seconds < day:
		return strconv.FormatInt(seconds/hour, 10) + "h"
	case seconds < month:
		return strconv.FormatInt(seconds/day, 10) + "d"
	}
	return strconv.FormatInt(seconds/month, 10) + "mo"
}

// Ago prints the difference of a time from now, "" for no time: 3m ago, in 2h.
func Ago(t *time.Time, now time.Time) string {
	switch {
	case t == nil || t.IsZero():
		return ""
	case t.After(now):
		return "in " + Age(int64(t.Sub(now)/time.Second))
	}
	return Age(int64(now.Sub(*t)/time.Second)) + " ago"
}

// FullTime prints a time in RFC 3339, "" for no time.
func FullTime(t *time.Time) string {
	if t == nil || t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}
