package typed

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
	"unicode"
)

const day = 24 * time.Hour

// ErrAmbiguous is wrapped by the error for a duration that has two usual meanings.
var ErrAmbiguous = errors.New("is ambiguous")

// The other causes of errors. Each follows the quoted text.
var (
	errNoDuration = errors.New("is not a duration; use a value such as 90s, 5m, 2h, 7d or 1:30:00")
	errNoUnit     = errors.New("is not a duration: a number has no unit; add s, m, h or d, as in 90s or 1h30m")
	errTooLong    = errors.New("is too long; use a duration below 290 years")
)

// Duration parses numbers with units, such as 90s, 1h30m, 1.5d, 90min or "2 hours", and the forms
// H:MM:SS, D-HH, D-HH:MM and D-HH:MM:SS of Slurm. A day has 24 hours. Only 0 needs no unit. 24:00
// is an error, because it means minutes and seconds in Slurm, and hours and minutes elsewhere.
//
// A sign may precede the duration, so the caller checks the range. The result is rounded toward
// zero to nanoseconds.
func Duration(text string) (time.Duration, error) {
	rest, negative := strings.CutPrefix(strings.ToLower(strings.TrimSpace(text)), "-")
	if !negative {
		rest = strings.TrimPrefix(rest, "+")
	}
	total, err := nanoseconds(rest)
	if err == nil && negative {
		total.Neg(total)
	}
	if err == nil && !total.IsInt64() {
		err = errTooLong
	}
	if err != nil {
		return 0, fmt.Errorf("%.40q %w", text, err)
	}
	return time.Duration(total.Int64()), nil
}

// DurationNotTime is Duration for a value that can also be a point in time. It refuses 14:30:00,
// which looks like a time of day.
func DurationNotTime(text string) (time.Duration, error) {
	if f := timeOfDay(strings.TrimSpace(text)); f != nil {
		return 0, fmt.Errorf("%.40q %w; write %sh%sm%ss for a duration, or a time with its date, such as 2030-01-02T%sZ", text, ErrAmbiguous, f[1], f[2], f[3], f[0])
	}
	return Duration(text)
}

// The forms with colons. D-HH has at most 3 digits of days, so that 2026-12 is not a duration.
var (
	twoFields   = pattern(`^(\d+):(\d\d?)$`)
	timeOfDay   = pattern(`^([01]\d|2[0-3]):([0-5]\d):([0-5]\d)$`)
	withoutDays = pattern(`^(\d+):([0-5]?\d):([0-5]?\d)$`)
	withDays    = pattern(`^(\d{1,3})-([01]?\d|2[0-4])(?::([0-5]?\d)(?::([0-5]?\d))?)?$`)
)

// pattern returns a function that returns the submatches of an expression. It compiles the expression
// at each use, which is rare, so that rc starts no slower.
func pattern(expression string) func(string) []string {
	return func(text string) []string {
		if !strings.ContainsAny(text, ":-") {
			return nil
		}
		return regexp.MustCompile(expression).FindStringSubmatch(text)
	}
}

// nanoseconds parses a duration in lower case without a sign.
func nanoseconds(text string) (*big.Int, error) {
	switch {
	case text == "" || len(text) > maxLength:
		return nil, errNoDuration
	case text == "0":
		return new(big.Int), nil
	}
	if f := twoFields(text); f != nil {
		return nil, fmt.Errorf("%w; write %sh%sm for hours and minutes, or %[2]sm%[3]ss for minutes and seconds", ErrAmbiguous, f[1], f[2])
	}
	if f := withoutDays(text); f != nil {
		text = fmt.Sprintf("%sh%sm%ss", f[1], f[2], f[3])
	} else if f := withDays(text); f != nil {
		text = fmt.Sprintf("%sd%sh0%sm0%ss", f[1], f[2], f[3], f[4])
	}
	return sumOfUnits(text)
}

// sumOfUnits adds up numbers with units. Weeks and days come first, and only once.
func sumOfUnits(text string) (*big.Int, error) {
	total := new(big.Int)
	var previous time.Duration
	for text != "" {
		var digits, name string
		digits, text = cutWhile(text, func(r rune) bool { return isDigit(r) || r == '.' })
		name, text = cutWhile(strings.TrimSpace(text), unicode.IsLetter)
		text = strings.TrimSpace(text)
		n, isNumber := new(big.Rat).SetString(digits)
		unit := durationUnit(name)
		switch {
		case isNumber && name == "" && text == "":
			return nil, errNoUnit
		case !isNumber || unit == 0:
			return nil, errNoDuration
		case unit >= day && previous != 0 && previous <= unit: // repeated or out of order
			return nil, errNoDuration
		case unit == day && len(text) > 1:
			text = strings.TrimPrefix(text, "+") // 1d+12h
		}
		total.Add(total, wholePart(n.Mul(n, big.NewRat(int64(unit), 1))))
		previous = unit
	}
	return total, nil
}

// durationUnit returns 0 for an unknown name.
func durationUnit(name string) time.Duration {
	switch name {
	case "ns":
		return time.Nanosecond
	case "us", "\u00b5s", "\u03bcs": // the micro sign and the Greek letter
		return time.Microsecond
	case "ms", "msec", "millisecond", "milliseconds":
		return time.Millisecond
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return day
	case "w", "week", "weeks":
		return 7 * day
	}
	return 0
}
