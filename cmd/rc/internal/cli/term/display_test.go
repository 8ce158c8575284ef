package term

import (
	"strings"
	"testing"

	"rcd/internal/text/textfmt"
)

func TestADisplayDropsOldQuestionsAndUndoesModes(t *testing.T) {
	var shown strings.Builder
	d := NewDisplay(&shown)
	const old = "\x1b[6n\x1b[?25l\x1b[?1049;2004h\x1b[?1049l"
	d.AnswerFrom(int64(len(old)))
	for _, b := range []byte(old + "\x1b[c") {
		if _, err := d.Write([]byte{b}); err != nil {
			t.Fatal(err)
		}
	}
	d.Reset()
	if want := old[4:] + "\x1b[c\x1b[?2004l\x1b[?25h\x1b[m"; shown.String() != want {
		t.Errorf("%q, want %q", shown.String(), want)
	}
}

func TestBarsDoNotEraseAMessage(t *testing.T) {
	var shown strings.Builder
	NewRow(&shown)
	const state = textfmt.EraseAbove + "a\nb\n"
	if _, err := (rowNoter{&shown}).Write([]byte(state + state)); err != nil || shown.String() != "\na\nb\n"+state {
		t.Errorf("%q, error %v", shown.String(), err)
	}
}
