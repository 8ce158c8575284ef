package debug

import (
	"encoding/json"
	"strings"
	"testing"

	"rcd/wire"
)

func TestMessagesOfUnknownCodesAreOmitted(t *testing.T) {
	s := wire.Status{Problems: []wire.Problem{{Code: "of_a_later_version", Message: "x"}, {Code: wire.AlarmDisk, Message: "full"}}}
	redactStatus(&s)
	if s.Problems[0].Message != omitted || s.Problems[1].Message != "full" {
		t.Errorf("want only the message about the disk: %+v", s.Problems)
	}
}

func TestOnlyHeadlinesRemainWhateverTheWording(t *testing.T) {
	for sentence, headline := range map[string]string{
		"ann: drained (box) because of something private": "ann: drained (box)",
		"ann drained host box: something private":         "", // of version 0.6.0
	} {
		s := wire.Status{
			Problems: []wire.Problem{{Code: wire.ProblemQuarantined, Message: sentence, Cause: "private", User: "private"}},
			Changes:  []wire.StatusChange{{Message: sentence, Headline: headline, Cause: "private"}},
		}
		entry := wire.RaftEntry{Summary: "private", Text: sentence, Headline: headline, Effects: []string{sentence}}
		want := "ann drained host box"
		if headline != "" {
			want, entry.EffectHeadlines = headline, []string{headline}
		}
		log := wire.RaftLog{Entries: []wire.RaftEntry{entry}}
		redactStatus(&s)
		redactLog(&log)
		all, err := json.Marshal([]any{s, log})
		if err != nil || strings.Contains(string(all), "private") || strings.Count(string(all), `"`+want+`"`) != 3 {
			t.Errorf("%s, %v; want only %q of each sentence", all, err, want)
		}
	}
}
