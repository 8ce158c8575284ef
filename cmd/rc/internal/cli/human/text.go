package human

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf16"

	"rcd/internal/text/nearest"
	"rcd/internal/text/textfmt"
)

// BytesText prints a number of bytes in its largest unit: 512 B, 1.5 kB, 40.0 MB.
func BytesText(n int64) string { return textfmt.Size(n) }

// NearestOf is didYouMean for plain words.
func NearestOf(word string, words []string) string {
	best := nearest.Word(word, words)
	if best == "" {
		return ""
	}
	return ", did you mean " + Clean(best)
}

// EscapeJSON escapes control characters and invisible characters that Go does not
// escape. They can only occur in strings.
func EscapeJSON(data []byte) []byte {
	if !bytes.ContainsFunc(data, textfmt.Hidden) {
		return data
	}
	var b bytes.Buffer
	for _, r := range string(data) {
		if !textfmt.Hidden(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.Encode([]rune{r}) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.Bytes()
}

// Clean returns text for one line on a terminal. Commands and reasons come from other users.
func Clean(s string) string { return textfmt.Line(s) }

// maxCommand is the maximum length of a command in a table, in characters.
const maxCommand = 100

// CommandLine returns the start of a command with shell quotes.
func CommandLine(command []string) string { return textfmt.Chars(WholeCommand(command), maxCommand) }

// maxNote is the maximum length of a reason in a table, in characters.
const maxNote = 40

// Brief returns the start of a note, whole returns all of it.
func Brief(note string) string { return textfmt.Chars(Clean(note), maxNote) }
func Whole(note string) string { return note }

// WholeCommand returns a command as a line for a POSIX shell.
func WholeCommand(command []string) string { return textfmt.ShellLine(command) }

// WithNote appends a note in parentheses, if there is one.
func WithNote(text, note string) string {
	if note == "" {
		return text
	}
	return text + " (" + note + ")"
}

// FirstOf returns the first text that is not blank, trimmed.
func FirstOf(texts ...string) string {
	for _, text := range texts {
		if text = strings.TrimSpace(text); text != "" {
			return text
		}
	}
	return ""
}

// Wrap breaks a text into lines of up to cols characters, at spaces. Spaces at its beginning indent
// all lines.
func Wrap(text string, cols int) (lines []string) {
	indent := text[:len(text)-len(strings.TrimLeft(text, " "))]
	line := ""
	for word := range strings.FieldsSeq(text) {
		if line != "" && len([]rune(indent+line+" "+word)) > cols {
			lines = append(lines, indent+line)
			line = ""
		}
		if line != "" {
			line += " "
		}
		line += word
	}
	return append(lines, indent+line)
}

// YesNo returns "yes" or "no".
func YesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
