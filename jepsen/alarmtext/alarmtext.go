package alarmtext

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"rcd/wire"
)

const (
	maxSentences = 2
	// maxWords prevents a long message from passing as a few very long sentences.
	maxWords = 55
)

var (
	sentenceEnd = regexp.MustCompile(`[.!?]\s+\S|\n`)
	command     = regexp.MustCompile("(?:[:(`] ?|\\b(?:[Rr]un|[Uu]se|with|of) )(?:sudo )?(?:rcd|systemctl|rc (?:ca|clear|debug|describe|fetch|files|hosts|kill|ps|raft|retire|status|token|volume|why))\\b")
)

// Check fails the test for each problem that has no headline, is too long, or recommends more than
// one command.
func Check(t testing.TB, problems ...wire.Problem) {
	t.Helper()
	for _, p := range problems {
		if fault := faultOf(p); fault != "" {
			t.Errorf("the problem %s %s: %q", p.Code, fault, p.Message)
		}
	}
}

// CheckAlarms is Check for the alarms of a controller.
func CheckAlarms(t testing.TB, alarms ...wire.Alarm) {
	t.Helper()
	for _, a := range alarms {
		Check(t, wire.Problem{Code: a.Code, Headline: a.Headline, Message: a.Message, Command: a.Command})
	}
}

func faultOf(p wire.Problem) string {
	sentences, words := len(sentenceEnd.FindAllString(p.Message, -1))+1, len(strings.Fields(p.Message))
	switch {
	case p.Headline == "":
		return "has no title"
	case sentences > maxSentences:
		return fmt.Sprintf("has %d sentences, want at most %d", sentences, maxSentences)
	case words > maxWords:
		return fmt.Sprintf("has %d words, want at most %d", words, maxWords)
	case strings.ContainsAny(p.Command, ";\n"), p.Command != "" && command.MatchString(p.Message):
		return "recommends more than one command"
	}
	return ""
}
