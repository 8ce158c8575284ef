package textfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Error is a reason why a text cannot be read. Line starts at 1.
type Error struct {
	Line int
	What string // the cause and the next step
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.What) }

// errorAt returns an error about the line that contains the byte at an offset of text.
func errorAt(text []byte, offset int, format string, args ...any) error {
	return &Error{Line: 1 + bytes.Count(text[:offset], []byte("\n")), What: fmt.Sprintf(format, args...)}
}

const byteOrderMark = "\uFEFF"

// Read returns the content of a file, converted by Decode. Errors contain the path.
func Read(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if data, err = Decode(data); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return data, nil
}

// Decode returns data as UTF-8 with \n at the end of lines, and without byte order marks at their start.
// data can be UTF-8, UTF-16 or UTF-32. Bytes of other encodings stay, because they are harmless in a
// comment; see CheckUTF8. The error is an *Error. data is not changed.
func Decode(data []byte) ([]byte, error) {
	data, err := UTF8(data)
	if err != nil {
		return nil, err
	}
	for _, end := range []string{"\r\r\n", "\r\n", "\r"} { // the first one is a file that was converted twice
		if bytes.Contains(data, []byte(end)) { // ReplaceAll always copies
			data = bytes.ReplaceAll(data, []byte(end), []byte("\n"))
		}
	}
	return unmarked(data), nil
}

// UTF8 is Decode for formats in which \r can have a meaning: it keeps the ends of lines.
func UTF8(data []byte) ([]byte, error) {
	if width, order := encodingOf(data); width > 1 {
		var err error
		if data, err = narrow(data, width, order); err != nil {
			return nil, err
		}
	}
	return unmarked(data), nil
}

// unmarked returns a copy of data without byte order marks at the start of lines.
func unmarked(data []byte) []byte {
	text := make([]byte, 0, len(data))
	for line := range bytes.Lines(data) { // joined files have several marks
		for bytes.HasPrefix(line, []byte(byteOrderMark)) {
			line = line[len(byteOrderMark):]
		}
		text = append(text, line...)
	}
	return text
}

// encodingOf returns the bytes of a code unit and their order. Without a byte order mark, the zero bytes
// of a first ASCII character show them, as in section 5.2 of YAML 1.2.
func encodingOf(data []byte) (width int, order binary.ByteOrder) {
	first := func(unit uint32) bool { return unit == 0xFEFF || (unit > 0 && unit < utf8.RuneSelf) }
	orders := []binary.ByteOrder{binary.LittleEndian, binary.BigEndian}
	for _, order := range orders {
		if len(data) >= 4 && first(order.Uint32(data)) {
			return 4, order
		}
	}
	for _, order := range orders {
		if len(data) >= 2 && first(uint32(order.Uint16(data))) {
			return 2, order
		}
	}
	return 1, nil
}

// narrow converts UTF-16 or UTF-32 to UTF-8.
func narrow(data []byte, width int, order binary.ByteOrder) ([]byte, error) {
	text := make([]byte, 0, len(data)/width)
	for len(data) > 0 {
		r, size := rune(-1), width
		switch {
		case len(data) < width:
		case width == 4:
			r = rune(order.Uint32(data))
		default:
			r = rune(order.Uint16(data))
			if len(data) >= 4 {
				if pair := utf16.DecodeRune(r, rune(order.Uint16(data[2:]))); pair != unicode.ReplacementChar {
					r, size = pair, 4
				}
			}
		}
		if !utf8.ValidRune(r) {
			return nil, errorAt(text, len(text), "the text starts as UTF-%d, but is cut off or continues in another encoding; save it as UTF-8", 8*width)
		}
		text, data = utf8.AppendRune(text, r), data[size:]
	}
	return text, nil
}

// CheckUTF8 returns an *Error for the first byte of text that is not UTF-8, or nil.
func CheckUTF8(text []byte) error {
	for at := 0; at < len(text); {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size == 1 {
			return errorAt(text, at, "the byte 0x%02X is not UTF-8; save the text as UTF-8", text[at])
		}
		at += size
	}
	return nil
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

// Unfence returns text without a Markdown code fence around all of it. The lines keep their numbers.
func Unfence(text []byte) []byte {
	const fence = "```"
	start := len(text) - len(bytes.TrimLeftFunc(text, Blank))
	opening, rest, _ := bytes.Cut(bytes.TrimRightFunc(text[start:], Blank), []byte("\n"))
	last := bytes.LastIndexByte(rest, '\n') + 1
	if !bytes.HasPrefix(opening, []byte(fence)) || string(bytes.TrimLeftFunc(rest[last:], Blank)) != fence {
		return text
	}
	return append(bytes.Repeat([]byte("\n"), 1+bytes.Count(text[:start], []byte("\n"))), rest[:last]...)
}
