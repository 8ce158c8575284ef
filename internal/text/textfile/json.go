package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"
)

// JSON is Text for JSON. It also replaces every Blank character outside of strings by a space. Valid JSON
// in UTF-8 is returned as it is, because programs send any string. For syntax errors, see JSONError.
func JSON(data []byte) ([]byte, error) {
	if utf8.Valid(data) && json.Valid(data) {
		return data, nil
	}
	decoded, err := Text(data)
	if err != nil {
		return nil, err
	}
	text := make([]byte, 0, len(decoded))
	quoted, escaped := false, false
	for _, r := range decoded {
		if !quoted && r != '\n' && Blank(r) {
			r = ' '
		}
		text = utf8.AppendRune(text, r)
		quoted, escaped = quoted != (r == '"' && !escaped), quoted && r == '\\' && !escaped
	}
	return text, nil
}

// JSONError returns an *Error with the line and the cause if err, from decoding text, is a syntax error.
// Otherwise it returns err. text is a result of JSON.
func JSONError(text []byte, err error) error {
	var syntax *json.SyntaxError
	// The offset of a json.Decoder is not always from the start of the text.
	if !errors.As(err, &syntax) || !errors.As(json.Unmarshal(text, new(json.RawMessage)), &syntax) || syntax.Offset == 0 {
		return err
	}
	r, size := utf8.DecodeLastRune(text[:syntax.Offset])
	at := int(syntax.Offset) - size
	before := bytes.TrimSpace(text[:at])
	switch {
	case r == '\'' || (r >= '‘' && r <= '„'):
		return errorAt(text, at, `found the quotation mark %c; JSON needs "`, r)
	case r == '/' || r == '#':
		return errorAt(text, at, "found %c, and JSON has no comments; remove it", r)
	case (r == '}' || r == ']') && bytes.HasSuffix(before, []byte(",")):
		return errorAt(text, len(before)-1, "found a comma before %c; remove it", r)
	case r == '\t':
		return errorAt(text, at, `found a tab in a string; write \t`)
	case r >= utf8.RuneSelf:
		return errorAt(text, at, "found the character %q (%[1]U) outside of a string; remove it", r)
	}
	return errorAt(text, at, "%v", syntax)
}

// errorAt returns an error about the line that contains the byte at an offset of text.
func errorAt(text []byte, offset int, format string, args ...any) error {
	return &Error{Line: 1 + bytes.Count(text[:offset], []byte("\n")), What: fmt.Sprintf(format, args...)}
}
