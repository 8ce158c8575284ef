package textfmt

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Hidden reports whether a character is invisible or controls a terminal or the direction of text.
// Line breaks and tabs are not hidden.
func Hidden(r rune) bool {
	return r != '\n' && r != '\t' && r != '\r' && unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
}

// Line makes user-supplied text safe to display on one line. It escapes hidden characters, such as
// \x1b or \u202e, and turns line breaks and tabs into spaces. Line is idempotent.
//
// Use it where text is displayed, never where it is stored: JSON must keep the exact value, and the
// result depends on the Unicode version.
func Line(text string) string { return visible(text, "") }

// Lines is Line for a text that may have several lines and tabs.
func Lines(text string) string { return visible(strings.ReplaceAll(text, "\r\n", "\n"), "\n\t") }

// visible is Line, except for the white space in keep.
func visible(text, keep string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) {
		return text
	}
	var b strings.Builder
	for _, r := range text { // a byte that is not UTF-8 becomes U+FFFD
		switch {
		case Hidden(r):
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		case r < ' ' && !strings.ContainsRune(keep, r):
			b.WriteByte(' ')
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// Cell is Line for a field of a CSV file. An apostrophe precedes what a spreadsheet would compute as a
// formula. That includes the text after a semicolon, which separates the fields in many countries.
func Cell(text string) string {
	parts := strings.Split(Line(text), ";")
	for i, part := range parts {
		first, _ := utf8.DecodeRuneInString(strings.TrimLeftFunc(part, func(r rune) bool { return unicode.IsSpace(r) || r == '"' }))
		if strings.ContainsRune("=+-@＝＋－＠", first) {
			parts[i] = "'" + part
		}
	}
	return strings.Join(parts, ";")
}
