package oldtext

import "strings"

// override matches "by admin override (as NAME)", but only before the first quotation mark, so that
// a quoted reason is left alone. NAME can contain parentheses.
var override = pattern(`^([^"]*?\bby )admin override(?: \(as ((?:[^()]|\([^()]*\))+)\))?`)

// Reword converts a stored message about why a job or service ended into the wording that users
// see. It does not change a quoted reason within the message.
func Reword(text string) string {
	if m := override().FindStringSubmatch(text); m != nil {
		who := "an administrator"
		if m[2] != "" {
			who = m[2] + " (administrator)"
		}
		return m[1] + who + text[len(m[0]):]
	}
	return strings.Replace(text, "not started: write fence: ", "not started: the host cannot write to its data directory: ", 1)
}

// StartFailure extracts why a job did not start from the job's final message. diskFull is true if
// the cause is a full disk, but not if it is an exceeded quota.
func StartFailure(message string) (cause string, diskFull bool) {
	cause = strings.TrimPrefix(strings.TrimPrefix(Reword(message), "not started"), ": ")
	return cause, strings.Contains(cause, "no space left on device")
}

// IsSilence reports whether the reason of a quarantine is that the host was unreachable.
func IsSilence(reason string) bool { return strings.HasPrefix(reason, "no contact with its host") }

// ResultsStep shortens a journal sentence about a job's results for the output of rc why JOB, where
// repeating the job's name is unnecessary. host is the host that ran the job.
func ResultsStep(sentence, job, host string) string {
	_, what, found := strings.Cut(sentence, job+": ")
	switch {
	case !found:
		return sentence
	case what == "its results are stored":
		return "results stored"
	case what == "only the controllers keep its results now" && host != "":
		return host + " no longer keeps a copy of the results" // the host has deleted them, or was retired
	}
	return what
}
