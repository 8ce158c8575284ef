package textfmt

import (
	"fmt"
	"strings"
)

// Owned names a job with its owner: "ann's job j-17", or "ann's hold j-17" if kind is "hold".
func Owned(owner, kind, id string) string {
	if kind != "hold" {
		kind = "job"
	}
	return owner + "'s " + kind + " " + id
}

// Size returns the size of files or of disk space in its largest decimal unit: 512 B, 1.5 kB, 40.0 MB.
func Size(n int64) string {
	if n < 1000 {
		return fmt.Sprintf("%d B", n)
	}
	units := []string{"kB", "MB", "GB", "TB"}
	tenth := int64(100) // of the unit, in bytes
	for len(units) > 1 && n >= 10000*tenth-tenth/2 {
		units, tenth = units[1:], tenth*1000
	}
	tenths := (n/(tenth/2) + 1) / 2
	return fmt.Sprintf("%d.%d %s", tenths/10, tenths%10, units[0])
}

// Durations in seconds.
const (
	minute = 60
	hour   = 60 * minute
	day    = 24 * hour
)

// RoundEstimate rounds an estimate in seconds to the precision that a person cares about. A negative one is 0.
func RoundEstimate(seconds int64) int64 {
	var step int64
	switch {
	case seconds < minute:
		return max(seconds, 0)
	case seconds < hour:
		step = minute
	case seconds < 10*hour:
		step = 5 * minute
	case seconds < 3*day:
		step = hour
	default:
		step = day
	}
	return (seconds + step/2) / step * step
}

// About returns an estimate in seconds for a sentence: "about 45 s", "about 1 h 50 min", "about 4 days".
func About(seconds int64) string {
	switch s := max(RoundEstimate(seconds), 1); {
	case s < minute:
		return fmt.Sprintf("about %d s", s)
	case s < hour:
		return fmt.Sprintf("about %d min", s/minute)
	case s >= 3*day:
		return fmt.Sprintf("about %d days", s/day)
	case s%hour == 0:
		return fmt.Sprintf("about %d h", s/hour)
	default:
		return fmt.Sprintf("about %d h %d min", s/hour, s%hour/minute)
	}
}

// AfterVerb returns a phrase as it follows a verb, without repeating the verb. After "ended", "succeeded"
// becomes ": succeeded", and "ended by signal KILL" becomes " by signal KILL".
func AfterVerb(verb, phrase string) string {
	if rest, repeats := strings.CutPrefix(phrase, verb+" "); repeats {
		return " " + rest
	}
	if phrase == "" {
		return ""
	}
	return ": " + phrase
}
