package textfmt

import (
	"strings"
	"unicode"
)

// LastLine returns the last line of a program's output that has a letter or a digit, as Line does, or else
// the last that is not blank. Of a line that was redrawn, such as a progress bar, it returns the last state,
// without the codes for colours and the cursor. first reports whether no line break precedes it.
func LastLine(output string) (line string, first bool) {
	for {
		at := strings.LastIndexAny(output, "\r\n")
		shown := strings.TrimSpace(printed(output[at+1:]))
		hasWord := strings.ContainsFunc(shown, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) })
		if hasWord || line == "" {
			line, first = shown, at < 0
		}
		if hasWord || at < 0 {
			return Line(line), first
		}
		output = output[:at]
	}
}

// printed returns what a terminal shows of a line: it has no control sequences, and a backspace removes a character.
func printed(line string) string {
	var shown []rune
	for rest := []rune(line); len(rest) > 0; {
		r, n := rest[0], 1
		switch r {
		case '\x1b':
			if n = sequenceLength(rest); rest[n-1] == 'G' && n > 2 && rest[1] == '[' { // to a column, in practice the first
				shown = shown[:0]
			}
		case '\b':
			shown = shown[:max(len(shown)-1, 0)]
		case '\a':
		default:
			shown = append(shown, r)
		}
		rest = rest[n:]
	}
	return string(shown)
}

// sequenceLength returns the length of the control sequence with which a text begins, at least 1.
func sequenceLength(text []rune) int {
	if len(text) == 1 {
		return 1
	}
	// Other sequences have intermediate characters, then a final one.
	from, last := 1, func(r rune) bool { return r < ' ' || r > '/' }
	switch text[1] {
	case '[':
		from, last = 2, func(r rune) bool { return r < ' ' || r > '?' }
	case ']', 'P', '_', '^', 'X': // a title, a link or an image
		from, last = 2, unicode.IsControl
	}
	for i := from; i < len(text); i++ {
		switch {
		case text[i] == '\x1b':
			return i
		case last(text[i]):
			return i + 1
		}
	}
	return len(text)
}
