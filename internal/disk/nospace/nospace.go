package nospace

import "strings"

// Cause is the reason why a write did not fit.
type Cause uint8

// The causes.
const (
	None  Cause = iota
	Disk        // ENOSPC
	Quota       // EDQUOT
)

// signs lists the lowercase phrases that indicate each cause. The Linux error numbers also match
// translated messages. A bare "quota exceeded" is omitted, because package servers use it for rate
// limits.
var signs = map[Cause][]string{
	Disk:  {"no space left on device", "[errno 28]", "(os error 28)", "nospacelefterror"},
	Quota: {"disk quota exceeded", "[errno 122]", "(os error 122)"},
}

// In returns the last cause that output mentions.
func In(output string) Cause {
	// uv wraps long messages, and draws a line in front of the continuation.
	text := strings.Join(strings.Fields(strings.ToLower(strings.ReplaceAll(output, "│", " "))), " ")
	cause, last := None, -1
	for c, phrases := range signs {
		for _, phrase := range phrases {
			if at := strings.LastIndex(text, phrase); at > last {
				cause, last = c, at
			}
		}
	}
	return cause
}
