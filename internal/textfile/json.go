package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"unicode/utf8"
)

// JSON is Decode for JSON. It also removes a code fence, and replaces every Blank character outside of
// strings by a space. Valid JSON is returned as it is. The syntax is not checked; see JSONError.
func JSON(data []byte) ([]byte, error) {
	if json.Valid(data) {
		return data, nil
	}
	data, err := Decode(data)
	if err != nil {
		return nil, err
	}
	data = Unfence(data)
	text := make([]byte, 0, len(data))
	quoted, escaped := false, false
	for len(data) > 0 {
		r, size := utf8.DecodeRune(data)
		if !quoted && r != '\n' && Blank(r) {
			text = append(text, ' ')
		} else {
			text = append(text, data[:size]...)
		}
		quoted, escaped = quoted != (r == '"' && !escaped), quoted && r == '\\' && !escaped
		data = data[size:]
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
	at := int(syntax.Offset) - 1
	r, _ := utf8.DecodeRune(text[at:])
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
