package model

import (
	"strconv"
	"strings"
	"time"

	"rcd/internal/text/typed"
)

// FormatDuration prints a duration as people write it, to the precision of d: 300ms, 1m30s, 10m,
// 26h, 90d. Whole days are printed as days from 48 hours on.
func FormatDuration(d time.Duration) string {
	const day = 24 * time.Hour
	if d >= 2*day && d%day == 0 {
		return strconv.FormatInt(int64(d/day), 10) + "d"
	}
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// ParseDuration reads what FormatDuration prints, and the other usual spellings, such as 90min, 2H,
// 2:00:00 or 1-12:00:00. The result can be negative. The error is a message for the user.
func ParseDuration(text string) (time.Duration, error) { return typed.Duration(text) }
