package debug

import (
	"fmt"
	"slices"

	"rcd/internal/oldtext"
	"rcd/wire"
)

// addEnds completes the sentences about the ends of jobs in an entry that has only headlines.
func addEnds(kept *wire.RaftEntry, whole wire.RaftEntry) {
	kept.Ends = whole.Ends
	for i, headline := range kept.Effects {
		if at := slices.IndexFunc(whole.Ends, func(e wire.LoggedEnd) bool { return e.Effect == i }); at >= 0 {
			kept.Effects[i] += endText(whole.Ends[at])
		} else {
			kept.Effects[i] += oldtext.End(headline, whole.Effects[i])
		}
		if kept.Text == headline {
			kept.Text = kept.Effects[i]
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
