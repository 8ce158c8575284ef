package textfile

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"pgregory.net/rapid"
)

// saved returns text in each form in which a program can store it.
func saved(text string) map[string][]byte {
	forms := map[string][]byte{}
	for name, end := range map[string]string{"LF": "\n", "CRLF": "\r\n", "CR": "\r"} {
		for mark, start := range map[string]string{"": "", " with a mark": byteOrderMark} {
			text := start + strings.ReplaceAll(text, "\n", end)
			forms["UTF-8 "+name+mark] = []byte(text)
			for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
				forms["UTF-16 "+order.String()+" "+name+mark], _ = binary.Append(nil, order, utf16.Encode([]rune(text)))
				forms["UTF-32 "+order.String()+" "+name+mark], _ = binary.Append(nil, order, []rune(text))
			}
		}
	}
	return forms
}

func TestEveryEncodingGivesTheSameText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringMatching(`[a-z#{][\n\t -~é\x{a0}名😀]{0,40}`).Draw(t, "text")
		for form, data := range saved(text) {
			if got, err := Decode(data); err != nil || string(got) != text {
				t.Fatalf("%s: got %q, %v", form, got, err)
			}
		}
	})
}

func TestUnreadableTextIsReportedWithItsLine(t *testing.T) {
	_, cut := Decode([]byte("\xff\xfea\x00\n\x00b"))
	_, half := Decode([]byte("\xff\xfea\x00\n\x00\x00\xd8b\x00"))
	for want, err := range map[string]error{"cut off": cut, "UTF-16": half, "0xE9 is not UTF-8": CheckUTF8([]byte("é\ncaf\xe9"))} {
		if at := (*Error)(nil); !errors.As(err, &at) || at.Line != 2 || !strings.Contains(at.What, want) {
			t.Errorf("got %v, want line 2 and %q", err, want)
		}
	}
}

func TestJSONChangesNoString(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		value := rapid.StringMatching(`["\\ a\x{a0}\x{200b}\x{feff}\r\n]{0,8}`).Draw(t, "value")
		quoted, _ := json.Marshal(value)
		blank := rapid.SampledFrom([]string{"", "\t", "\u00a0", "\u202f", "\u200b", "\n"}).Draw(t, "blank")
		text := strings.Join([]string{"{", `"k"`, ":", string(quoted), "}"}, blank)
		if rapid.Bool().Draw(t, "fence") {
			text = "```json\n" + text + "\n```\n"
		}
		for form, data := range saved(text) {
			var got map[string]string
			clean, err := JSON(data)
			if err = errors.Join(err, json.Unmarshal(clean, &got)); err != nil || got["k"] != value {
				t.Fatalf("%s: got %q, %v", form, got, err)
			}
		}
	})
}

func TestJSONErrorsNameTheCauseAndTheLine(t *testing.T) {
	for text, want := range map[string]string{
		"{\n“a”: 1}":        "line 2: found the quotation mark “",
		"{'a': 1}":          "line 1: found the quotation mark '",
		"{\n\"a\": 1,\n}":   "line 2: found a comma before }",
		"{\n\n// note\n}":   "line 3: found /, and JSON has no comments",
		"{\"a\": \"x\ty\"}": "line 1: found a tab in a string",
		"{\"a\":\n−1}":      "line 2: found the character '−' (U+2212)",
		"{\n\"a\" 1}":       "line 2: invalid character '1'",
	} {
		if err := JSONError([]byte(text), json.Unmarshal([]byte(text), new(any))); !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestPastedValuesLoseOnlyWhatSurroundsThem(t *testing.T) {
	const value = "-a.b'c_="
	for _, form := range []string{"X", `"X"`, "'X'", "`X`", "```\nX\n```", "X.", "`X`.", `"X."`, "“X”,", "\u00a0X\u200b\r\n", "<X>", "(X)", "**X**",
		"Bearer X", `"bearer X"`, "Authorization: Bearer `X`."} {
		if got := Pasted(strings.Replace(form, "X", value, 1)); got != value {
			t.Errorf("%q: got %q", form, got)
		}
	}
}

func TestChosenTokenLosesOnlyTheWordBearer(t *testing.T) {
	for text, want := range map[string]string{" Bearer xyz.\n": "xyz.", "Bearer": "Bearer", "bearer-of-news": "bearer-of-news"} {
		if got := Token(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, data := range saved("a: é\n😀") {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := Decode(data)
		if err != nil {
			return
		}
		if bytes.Contains(text, []byte("\r")) || bytes.HasPrefix(text, []byte(byteOrderMark)) || utf8.Valid(text) != (CheckUTF8(text) == nil) {
			t.Fatalf("got %q", text)
		}
		if clean := utf8.Valid(data) && !bytes.ContainsAny(data, "\x00\r"+byteOrderMark); clean && !bytes.Equal(text, data) {
			t.Fatalf("a clean text became %q", text)
		}
	})
}

func FuzzJSON(f *testing.F) {
	for _, text := range []string{`{"a":"\""}`, "```\n{\u00a0}\n```", "[1,]", "{“"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := JSON(data)
		if err == nil {
			err = JSONError(text, json.Unmarshal(text, new(json.RawMessage)))
		}
		if (err == nil) != json.Valid(text) || (json.Valid(data) && !bytes.Equal(text, data)) {
			t.Fatalf("got %q, %v", text, err)
		}
	})
}

func FuzzPasted(f *testing.F) {
	f.Add("`abc`.")
	f.Fuzz(func(t *testing.T, text string) {
		if got := Pasted(text); !strings.Contains(text, got) || Pasted(got) != got {
			t.Fatalf("got %q", got)
		}
	})
}

func TestSecretsThatAreNoTextKeepTheirBytes(t *testing.T) {
	for form, data := range saved("a secret.\n") {
		if got := Secret(data); got != "a secret." {
			t.Errorf("%s: got %q", form, got)
		}
	}
	for _, random := range []string{"a\rb", "\xff\xfe\x93\x17\x05\x88"} {
		if got := Secret([]byte(random + "\n")); got != random {
			t.Errorf("%q: got %q", random, got)
		}
	}
	if got := Token(" chosen. "); got != "chosen." {
		t.Errorf("a token that a person has chosen: got %q", got)
	}
}
