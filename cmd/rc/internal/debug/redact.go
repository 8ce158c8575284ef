package debug

import (
	"slices"

	"rcd/internal/text/oldtext"
	"rcd/wire"
)

// omitted replaces a text.
const omitted = "(omitted)"

// plainCodes are the problems and alarms whose messages contain only names, numbers and errors of controllers.
// Others can quote a job, a hook or the receiver of webhooks.
var plainCodes = []string{
	"no_leader", "controller_halted", "controller_in_other_cluster", "controller_without_vote", wire.ProblemUnreachable,
	wire.ProblemHostSilent, wire.ProblemRackSilent, wire.ProblemRackDecisive, wire.ProblemRackNames,
	wire.ProblemVersions, wire.ProblemLevelHeld, wire.ProblemRestored, wire.ProblemNoRedundancy,
	wire.AlarmWriteOffWithheld, wire.AlarmNoMajority, wire.AlarmMemberBehind, wire.AlarmClocks, wire.AlarmHostClocks,
	wire.AlarmDuplicateHost, wire.AlarmHostRefused, wire.AlarmOutputCopies, wire.AlarmDisk, wire.AlarmGaveUp,
	wire.AlarmSnapshot, wire.AlarmBackup, wire.AlarmDiskFull, wire.AlarmHostDisk, wire.AlarmDiskSlow, wire.ProblemLink,
	wire.AlarmDiskSpace, wire.ProblemReplaying, wire.ProblemSlow, wire.ProblemElections,
}

func redactMessage(code, message string) string {
	if slices.Contains(plainCodes, code) {
		return message
	}
	return omitted
}

func redactAlarms(alarms []wire.Alarm) (out []wire.Alarm) {
	for _, a := range alarms {
		out = append(out, wire.Alarm{Code: a.Code, Since: a.Since, Message: redactMessage(a.Code, a.Message)})
	}
	return out
}

func redactStatus(s *wire.Status) {
	for i, p := range s.Problems {
		s.Problems[i].Message = redactMessage(p.Code, p.Message)
		// The headline and the subject can repeat parts of the message, so omit them with it.
		if s.Problems[i].Message == omitted {
			s.Problems[i].Headline, s.Problems[i].Subject = "", ""
		}
		s.Problems[i].Cause, s.Problems[i].User = "", ""
	}
	for i, c := range s.Changes {
		s.Changes[i] = wire.StatusChange{At: c.At, Message: oldtext.Headline(c.Headline, c.Message)}
	}
}

// redactLog removes the fields of commands, which include command lines, and the details of sentences.
func redactLog(log *wire.RaftLog) {
	for i, e := range log.Entries {
		redacted := wire.RaftEntry{
			Index: e.Index, Term: e.Term, Time: e.Time, Kind: e.Kind, Position: e.Position, Committed: e.Committed,
			Decision: e.Decision, Routine: e.Routine, Repeat: e.Repeat, Summary: omitted, Text: oldtext.Headline(e.Headline, e.Text),
		}
		headlines := make([]string, len(e.Effects)) // entries that versions up to 0.6.0 recorded have none
		copy(headlines, e.EffectHeadlines)
		for at, effect := range e.Effects {
			redacted.Effects = append(redacted.Effects, oldtext.Headline(headlines[at], effect))
		}
		addEnds(&redacted, e)
		log.Entries[i] = redacted
	}
}
