package fsm

import (
	"strings"
	"testing"
)

const storyHead = "# Title\n#\n# What it shows.\n\nlead c1\n\nregister box gpu0\n\nsubmit ann box:gpu0 -- train\n\n" // 10 lines

// TestAStoryWithATypingErrorNamesFileAndLine: the parser rejects everything that it does not know.
func TestAStoryWithATypingErrorNamesFileAndLine(t *testing.T) {
	for text, want := range map[string]string{
		"sumbit ann box:gpu0 -- x":                       `s.txt:11: unknown verb "sumbit"`,
		"\nstart j-1\n\nstrat j-1":                       `s.txt:14: unknown verb "strat"`,
		"start j-1\nstrat j-1":                           `s.txt:12: unknown verb "strat"`,
		"start j-1 now":                                  `s.txt:11: unexpected "now"`,
		"start 1":                                        `s.txt:11: "1" is not a job such as j-1`,
		"start j-7":                                      `s.txt:11: no host has job j-7`,
		"kill j-1 ann":                                   `s.txt:11: unexpected "ann", want "by"`,
		"kill j-1 by":                                    "s.txt:11: unexpected end of line",
		"kill j-1 by ann (root)":                         `s.txt:11: unknown option "root"`,
		"kill j-1 by ann (admin now)":                    `s.txt:11: unexpected "now" after "admin"`,
		"submit ann box:gpu0 runtme=1h -- x":             `s.txt:11: unknown submit option "runtme=1h"`,
		"submit ann box:gpu0 runtime=soon -- x":          `s.txt:11: "soon" is not a duration`,
		"pass 5":                                         `s.txt:11: "5" is not a duration`,
		"register box gpu0":                              `s.txt:11: host "box" exists; add (restarted)`,
		"register far gpu0 (restarted)":                  `s.txt:11: unknown host "far"`,
		"register far gpu0, ":                            "s.txt:11: a device is missing after the comma",
		"hello far":                                      `s.txt:11: unknown host "far"`,
		"sweep quiet box 5s":                             `s.txt:11: unknown item "quiet"`,
		"sweep missing 1 5s":                             `s.txt:11: "1" is not a lease such as l-1`,
		"finish j-1 exits":                               `s.txt:11: unknown end "exits"`,
		"fault box:gpu0 \"no end":                        "s.txt:11: unterminated quote",
		"pass 5s\nstart j-1":                             "s.txt:11: only commands can share a step",
		"start j-1\nas-term 0 start j-1":                 "s.txt:12: as-term and poisoned must be in the first line",
		"# half a comment\nstart j-1\n# in the way":      "", // a comment block of its own
		"start j-1\n# in the way":                        "s.txt:12: a comment must be between empty lines",
		"labels box seen gpu0 a=b":                       `s.txt:11: unknown label source "seen"`,
		"set aging_ms 5":                                 `s.txt:11: "aging_ms" is not name=value`,
		"level 2":                                        "s.txt:11: level must be the first step",
		"checkpoint at 3 of 3 c1":                        `s.txt:11: "c1" is not node=digest`,
		"finish j-1 exit 0 (origin moon)":                `s.txt:11: unknown origin "moon"`,
		"register far gpu0 ceiling=1h (supervises j-77)": `s.txt:11: no such job "j-77" to supervise`,
	} {
		s, err := readStory("s.txt", storyHead+text+"\n")
		if err == nil {
			_, err = s.play()
		}
		switch {
		case want == "" && err != nil:
			t.Errorf("%q: %v", text, err)
		case want != "" && (err == nil || !strings.HasPrefix(err.Error(), want)):
			t.Errorf("%q:\n  %v, want\n  %s", text, err, want)
		}
	}
}

func TestAStoryStartsWithAHeading(t *testing.T) {
	for _, text := range []string{"", "lead c1\n", "# Title\n\nlead c1\n", "# Title\n# no empty line\n# more\n\nlead c1\n", "# Title\n#\n# Only a heading.\n"} {
		if _, err := readStory("s.txt", text); err == nil {
			t.Errorf("%q is accepted as a story", text)
		}
	}
}

// TestADifferentStoryFails: a difference is reported with its first line.
func TestADifferentStoryFails(t *testing.T) {
	s, err := readStory("s.txt", storyHead)
	if err != nil {
		t.Fatal(err)
	}
	text, err := s.play()
	if err != nil {
		t.Fatal(err)
	}
	again, err := readStory("s.txt", text)
	if err != nil {
		t.Fatal(err)
	}
	if twice, err := again.play(); err != nil || twice != text {
		t.Fatalf("played again: %v\n%s", err, firstDifference("s.txt", text, twice))
	}
	other := strings.Replace(text, "j-1 is assigned", "j-1 is queued", 1)
	if d := firstDifference("s.txt", other, text); !strings.HasPrefix(d, "s.txt:20: ") || !strings.Contains(d, "j-1 is assigned") {
		t.Errorf("%s", d)
	}
}

// TestAStoryVerifiesLaw10: every story verifies law 10.
func TestAStoryVerifiesLaw10(t *testing.T) {
	p := newPlayer()
	if _, err := p.step([]string{"lead c1"}); err != nil {
		t.Fatal(err)
	}
	p.m.afterCommands = func(tx *txn) { tx.settings.AgingMS++ }
	if _, err := p.step([]string{"clear box:gpu0"}); err == nil || !strings.Contains(err.Error(), "a rejected entry has changed the state") {
		t.Errorf("%v", err)
	}
}
