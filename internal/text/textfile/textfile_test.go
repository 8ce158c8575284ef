package textfile

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"pgregory.net/rapid"
)

func inUTF16(order binary.ByteOrder, text string) []byte {
	data, _ := binary.Append(nil, order, utf16.Encode([]rune(text)))
	return data
}

// unsupported returns text in the encodings that only a guess could recognize, and in UTF-32.
func unsupported(text string) (forms [][]byte) {
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		bare, _ := binary.Append(nil, order, []rune(text))
		marked, _ := binary.Append(nil, order, []rune(byteOrderMark+text))
		forms = append(forms, inUTF16(order, text), bare, marked)
	}
	return forms
}

// saved returns text in each form in which a program can store it.
func saved(text string) map[string][]byte {
	forms := map[string][]byte{}
	for name, end := range map[string]string{"LF": "\n", "CRLF": "\r\n", "CR": "\r"} {
		for mark, start := range map[string]string{"": "", " with a mark": byteOrderMark} {
			text := start + strings.ReplaceAll(text, "\n", end)
			forms["UTF-8 "+name+mark] = []byte(text)
			for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
				forms["UTF-16 "+order.String()+" "+name+mark] = inUTF16(order, byteOrderMark+text)
			}
		}
	}
	return forms
}

func TestEveryEncodingGivesTheSameText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringMatching(`[a-z#{][\n\t -~é\x{a0}名😀]{0,40}(\n[ -~]{0,4})`).Draw(t, "text")
		for form, data := range saved(text) {
			if got, err := Text(data); err != nil || got != text {
				t.Fatalf("%s: got %q, %v", form, got, err)
			}
		}
	})
}

func TestUnreadableTextIsReportedWithItsLine(t *testing.T) {
	for data, want := range map[string]string{
		"\xff\xfea\x00\n\x00b":                   "last line",
		"\xff\xfea\x00\n\x00llama\n":             "last line",
		"\xfe\xff\x00a\x00\r\x00bllama\n":        "last line",
		"\xff\xfea\x00\n\x00\x00\xd8b\x00\n\x00": "U+FFFD",
		"é\ncaf\uFFFD":                           "U+FFFD",
		"é\rcaf\xe9":                             "0xE9 is not UTF-8",
		"\uFEFFé\r\ncaf\xe9":                     "0xE9 is not UTF-8",
		"a\nb\x00\n\x00":                         "NUL",
	} {
		_, err := Text([]byte(data))
		if at, ok := errors.AsType[*Error](err); !ok || at.Line != 2 || !strings.Contains(at.What, want) {
			t.Errorf("%q: got %v, want line 2 and %q", data, err, want)
		}
	}
}

func TestACommentCannotHideAppendedText(t *testing.T) {
	for _, data := range []string{
		"a\n# own" + string(inUTF16(binary.LittleEndian, "b")),
		"a\r# own" + string(inUTF16(binary.BigEndian, "b\r\n")),
		string(inUTF16(binary.LittleEndian, "\uFEFFa\r\n# own")) + "\nb\n",
		string(inUTF16(binary.LittleEndian, "\uFEFFa\r\n# own")) + "\nbb\n",
	} {
		uncommented, _, _ := strings.Cut(Decode([]byte(data)), "#")
		if at, ok := errors.AsType[*Error](Check(uncommented, 1)); !ok || at.Line != 2 || !strings.Contains(at.What, "retype the line") {
			t.Errorf("%q: got %v, want the advice to retype line 2", data, at)
		}
	}
}

func TestUTF16NeedsNoFinalLineEnding(t *testing.T) {
	for _, want := range []string{"", "un café", `{"name": "模型"}`} {
		if got, err := Text(inUTF16(binary.LittleEndian, "\uFEFF"+want)); got != want || err != nil {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	}
}

// A secret in such an encoding must not count as random bytes, which would give another secret.
func TestNoEncodingIsGuessed(t *testing.T) {
	for _, data := range slices.Concat(unsupported("a secret"), unsupported("a secret\r\n")) {
		if got, err := Text(data); err == nil {
			t.Errorf("%q: got the text %q", data, got)
		}
		if got, err := Secret(data); err == nil {
			t.Errorf("%q: got the secret %q", data, got)
		}
	}
}

func TestReadingStopsAtTheLimit(t *testing.T) {
	if _, err := ReadAll(rand.Reader, 1<<20); !errors.Is(err, SizeError(1<<20)) {
		t.Errorf("an endless file: got %v", err)
	}
	if data, err := ReadAll(io.LimitReader(rand.Reader, 1<<20), 1<<20); err != nil || len(data) != 1<<20 {
		t.Errorf("a file at the limit: got %d bytes, %v", len(data), err)
	}
}

func TestJSONChangesNoString(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		value := rapid.StringMatching(`["\\ a\x{a0}\x{200b}\x{feff}\r\n]{0,8}`).Draw(t, "value")
		quoted, _ := json.Marshal(value)
		blank := rapid.SampledFrom([]string{"", "\t", "\u00a0", "\u202f", "\u200b", "\n"}).Draw(t, "blank")
		text := strings.Join([]string{"{", `"k"`, ":", string(quoted), "}\n"}, blank)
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
		text, err := Text(data)
		if err != nil {
			return
		}
		if !utf8.ValidString(text) || strings.ContainsAny(text, "\r\x00\uFFFD") || strings.HasPrefix(text, byteOrderMark) {
			t.Fatalf("got %q", text)
		}
		if clean := utf8.Valid(data) && !bytes.ContainsAny(data, "\x1a\r"+byteOrderMark); clean && text != string(data) {
			t.Fatalf("a clean text became %q", text)
		}
	})
}

func FuzzJSON(f *testing.F) {
	for _, text := range []string{`{"a":"\""}`, "{\u00a0}", "[1,]", "{“"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := JSON(data)
		if err == nil {
			err = JSONError(text, json.Unmarshal(text, new(json.RawMessage)))
		}
		if (err == nil) != json.Valid(text) || (utf8.Valid(data) && json.Valid(data) && !bytes.Equal(text, data)) {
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
		if got, err := Secret(data); err != nil || got != "a secret." {
			t.Errorf("%s: got %q", form, got)
		}
	}
	for _, random := range []string{"a\rb", "a\n\x1a", "\x93a\x00\x17\x88", "\xff\xfe\x93\x17\x05\x88"} {
		if got, err := Secret([]byte(random + "\n")); err != nil || got != random {
			t.Errorf("%q: got %q", random, got)
		}
	}
	if got := Token(" chosen. "); got != "chosen." {
		t.Errorf("a token that a person has chosen: got %q", got)
	}
}
