package term

import (
	"bytes"
	"math"
	"strings"
	"testing"
)

var (
	terminalQuestions = []string{
		"\x1b[6n", "\x1b[?6n", "\x1b[5n", "\x1b[?996n", "\x1b[c", "\x1b[0c", "\x1b[>c", "\x1b[>0c", "\x1b[=c", "\x1bZ", "\x05",
		"\x1b]10;?\x07", "\x1b]11;?\x1b\\", "\x1b]4;7;?\x1b\\", "\x1b]4;1;?;2;?\x07", "\x1b]52;c;?\x07", "\x1b]21;foreground=?\x1b\\",
		"\x1bP+q544e;436f\x1b\\", "\x1bP$qm\x1b\\", "\x1bP$q q\x1b\\", "\x1b_Gi=31,s=1,v=1,a=q,t=d,f=24;AAAA\x1b\\",
		"\x1b[?2026$p", "\x1b[4$p", "\x1b[>q", "\x1b[>0q", "\x1b[14t", "\x1b[14;2t", "\x1b[18t", "\x1b[21t", "\x1b[?u", "\x1b[?4m", "\x1b[?1;1;0S", "\x1b[x",
	}
	noQuestions = []string{
		"text? 6n c\r\n", "größe ✓", "\x1b[0m", "\x1b[1;31m", "\x1b[38:5:1m", "\x1b[2J", "\x1b[H", "\x1b[3;4H", "\x1b[?1049h", "\x1b[?25l", "\x1b[2 q", "\x1b[!p", "\x1b[62;1\"p",
		"\x1b[>4;1m", "\x1b[>1u", "\x1b[<u", "\x1b[u", "\x1b[3S", "\x1b[22;0t", "\x1b[23;0t", "\x1b[8;24;80t", "\x1b[?6c", "\x1b[>4n", "\x1b(B", "\x1b7", "\x1b8", "\x1b=",
		"\x1b]0;?\x07", "\x1b]2;what?\x1b\\", "\x1b]8;;http://a/?q\x1b\\", "\x1b]11;#102030\x07", "\x1b]52;c;aGk=\x07", "\x1bP0;1q#0~~\x1b\\", "\x1b_Ga=T,f=100;AAAA\x1b\\",
		"\x1b]0;" + strings.Repeat("long ", maxSequence) + "\x07",
	}
)

func TestReplayHasNoQuestionsToTheTerminal(t *testing.T) {
	var all, want string
	for i := range max(len(terminalQuestions), len(noQuestions)) {
		if i < len(terminalQuestions) {
			all += terminalQuestions[i]
		}
		if i < len(noQuestions) {
			all, want = all+noQuestions[i], want+noQuestions[i]
		}
	}
	for _, piece := range []int{1, 2, 3, 5, 7, 100, len(all)} { // sequences are split between writes
		var out bytes.Buffer
		r := &Replay{Out: &out, Live: math.MaxInt64}
		for rest := all; rest != ""; rest = rest[min(piece, len(rest)):] {
			if n, err := r.Write([]byte(rest[:min(piece, len(rest))])); n != min(piece, len(rest)) || err != nil {
				t.Fatal(n, err)
			}
		}
		if got := out.String(); got != want {
			at := 0
			for at < min(len(got), len(want)) && got[at] == want[at] {
				at++
			}
			t.Errorf("in pieces of %d: %d bytes, want %d; from %d on %.40q, want %.40q", piece, len(got), len(want), at, got[at:], want[at:])
		}
	}
}

// The program waits for the answer, also to a question whose first bytes were printed before.
func TestQuestionsInNewOutputPass(t *testing.T) {
	const output = "a\x1b[6nb\x1b[6nc\x1b[6n"
	for live, want := range map[int64]string{
		0: output, 1: output, 2: output, 4: output, 5: "ab\x1b[6nc\x1b[6n", 6: "ab\x1b[6nc\x1b[6n", 8: "ab\x1b[6nc\x1b[6n", 10: "abc\x1b[6n", 15: "abc",
	} {
		for _, piece := range []int{1, 4, len(output)} {
			var out bytes.Buffer
			r := &Replay{Out: &out, Live: live}
			for rest := output; rest != ""; rest = rest[min(piece, len(rest)):] {
				_, _ = r.Write([]byte(rest[:min(piece, len(rest))]))
			}
			if out.String() != want {
				t.Errorf("new from %d on, in pieces of %d: %q, want %q", live, piece, out.String(), want)
			}
		}
	}
	var out bytes.Buffer
	r := &Replay{Out: &out, Live: 100}
	_, _ = r.Write([]byte("a\x1b["))
	r.Skip(100)
	if _, _ = r.Write([]byte("\x1b[6n")); out.String() != "a\x1b[6n" {
		t.Errorf("after a gap: %q", out.String())
	}
}
