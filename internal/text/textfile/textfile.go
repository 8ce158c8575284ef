package textfile

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	encoding "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Error is a reason why a text cannot be read. Line starts at 1.
type Error struct {
	Line int
	What string // the cause and the next step
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.What) }

const byteOrderMark = "\uFEFF"

// UTF8 returns data as UTF-8 without byte order marks. It never fails, and keeps the bytes of other
// encodings, because they are harmless in a comment. Pass everything else to Check.
//
// A line that may contain appended text in another encoding gets a NUL at its start. No reader then
// takes the whole line for a comment, so Check rejects it.
func UTF8(data []byte) string {
	text := flagNULLines(Unmarked(data))
	// UTF-8 that is appended to UTF-16 decodes as Chinese text, and so do its line endings.
	if end, size := utf8.DecodeLastRuneInString(text); IsUTF16(data) && size > 0 && end > unicode.MaxLatin1 {
		last := strings.LastIndexAny(text, "\r\n") + 1
		return text[:last] + appendedFlag + text[last:]
	}
	return text
}

// Unmarked is UTF8 for text that is only displayed: it adds no NUL. Damaged UTF-16 becomes U+FFFD.
func Unmarked(data []byte) string {
	decoded, _, _ := transform.Bytes(encoding.BOMOverride(transform.Nop), data) // it reports no errors
	return unmarked(string(decoded))
}

// appendedFlag starts the last line of UTF-16 if UTF-8 may have been appended. U+FFFE is not a
// character, and lets Check tell this flag from other NULs.
const appendedFlag = "\x00\uFFFE"

// flagNULLines puts a NUL at the start of each line that contains one, as appended UTF-16 does.
func flagNULLines(text string) string {
	if !strings.Contains(text, "\x00") {
		return text
	}
	var flagged strings.Builder
	for line := range strings.Lines(text) {
		for part := range strings.SplitAfterSeq(line, "\r") {
			if strings.IndexByte(part, 0) > 0 {
				flagged.WriteByte(0)
			}
			flagged.WriteString(part)
		}
	}
	return flagged.String()
}

// IsASCII reports whether text has only ASCII characters.
func IsASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII })
}

// IsUTF16 reports whether data starts with a UTF-16 byte order mark.
func IsUTF16(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff"))
}

// Decode is UTF8 with \n at the end of lines, and without the Ctrl-Z that Windows' copy appends.
func Decode(data []byte) string { return strings.TrimSuffix(unixLines(UTF8(data)), "\x1a") }

func unixLines(text string) string {
	for _, end := range []string{"\r\r\n", "\r\n", "\r"} { // the first one is a file that was converted twice
		text = strings.ReplaceAll(text, end, "\n")
	}
	return unmarked(text)
}

// unmarked removes byte order marks from the start of lines, where concatenated files have them.
func unmarked(text string) string {
	if !strings.Contains(text, byteOrderMark) {
		return text
	}
	var clean strings.Builder
	for line := range strings.Lines(text) {
		clean.WriteString(strings.TrimLeft(line, byteOrderMark))
	}
	return clean.String()
}

// Check returns an *Error if decoded text contains NUL, invalid UTF-8 or U+FFFD, which are the traces of
// another encoding. line is the number of the text's first line. The error never quotes the text.
func Check(text string, line int) error {
	at := strings.IndexFunc(text, func(r rune) bool { return r == 0 || r == utf8.RuneError })
	if at < 0 {
		return nil
	}
	what := fmt.Sprintf("the byte 0x%02X is not UTF-8; save it as UTF-8", text[at])
	switch {
	case strings.HasPrefix(text[at:], appendedFlag):
		what = "the file is UTF-16 and its last line looks garbled and has no line ending, so it may mix encodings; retype the line, and save it as UTF-8"
	case text[at] == 0:
		what = "found a NUL byte, so the file is not text, is UTF-16 without a byte order mark, or mixes encodings; retype the line, and save it as UTF-8"
	case strings.HasPrefix(text[at:], "\uFFFD"):
		what = "found U+FFFD, so the file has lost a character or mixes encodings; retype the line, and save it as UTF-8"
	}
	return &Error{Line: line + strings.Count(text[:at], "\n"), What: what}
}

// Text is Decode and Check for a format without comments.
func Text(data []byte) (string, error) {
	text := Decode(data)
	if err := Check(text, 1); err != nil {
		return "", err
	}
	return text, nil
}

// Blank reports whether r is white space of any script, such as a no-break space, or Invisible.
func Blank(r rune) bool { return unicode.IsSpace(r) || Invisible(r) }

// Invisible reports whether r is a character without width that web pages and word processors insert: a
// zero-width space, a word joiner, a soft hyphen, a mark of direction or a byte order mark.
func Invisible(r rune) bool {
	switch r {
	case '\u200B', '\u2060', '\u00AD', '\u200E', '\u200F', '\u202A', '\u202C', '\uFEFF':
		return true
	}
	return false
}

// UTF8Writer returns a writer that passes only whole characters to w. It holds back an unfinished one
// until the next write, and replaces invalid bytes with U+FFFD.
func UTF8Writer(w io.Writer) io.Writer { return transform.NewWriter(w, encoding.UTF8.NewDecoder()) }
