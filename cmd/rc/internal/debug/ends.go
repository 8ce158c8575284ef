package debug

import (
	"fmt"
	"slices"

	"rcd/internal/text/oldtext"
	"rcd/wire"
)

// addEnds completes the sentences about the ends of jobs in an entry that has only headlines.
func addEnds(redacted *wire.RaftEntry, whole wire.RaftEntry) {
	redacted.Ends = whole.Ends
	for i, headline := range redacted.Effects {
		if at := slices.IndexFunc(whole.Ends, func(e wire.LoggedEnd) bool { return e.Effect == i }); at >= 0 {
			redacted.Effects[i] += endText(whole.Ends[at])
		} else {
			redacted.Effects[i] += oldtext.End(headline, whole.Effects[i])
		}
		if redacted.Text == headline {
			redacted.Text = redacted.Effects[i]
		}
	}
}

func endText(end wire.LoggedEnd) string {
	text := fmt.Sprintf(": state %s, cause %s", end.State, end.Code)
	if end.ExitCode != nil {
		text += fmt.Sprintf(", exit code %d", *end.ExitCode)
	}
	if end.Signal != "" {
		text += ", signal " + end.Signal
	}
	return text
}
