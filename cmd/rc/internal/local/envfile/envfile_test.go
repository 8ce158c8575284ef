package envfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"rcd/internal/text/textfile"
)

// values has files that set only A, and its value.
var values = map[string]string{
	"A=":                               "",
	"A=b=c==":                          "b=c==",
	" \texport\tA = two words \t":      "two words",
	"\u200bA\u00a0=\u00a0b\u200b":      "b",
	"# caf\xe9\n\n  # B=1\nA=b # \xe9": "b",
	"A=1\nA=2":                         "2",
	"A= # none":                        "",
	"A=#fff":                           "#fff",
	"A=http://x/#top\t#comment":        "http://x/#top",
	`A=C:\new\table`:                   `C:\new\table`,
	`A={"a": "b"} # "c"`:               `{"a": "b"}`,
	"A=Ann's # name":                   "Ann's",
	"A=Ann’s":                          "Ann’s",
	"A=--x=1 --y=2":                    "--x=1 --y=2",
	"A=a=1;b=2;":                       "a=1;b=2;",
	"A = YQ==":                         "YQ==",
	"A=a%C3%A9b%20":                    "a%C3%A9b%20",
	`A='x'# Ann's`:                     "x",
	`A="x"# note`:                      "x",
	`A='x'#or 'y'`:                     "x",
	"A=5$":                             "5$",
	`A=""`:                             "",
	`A = " a # 'b' " # "c"`:            " a # 'b' ",
	`A="a\nb\r\n\"\\n\$HOME"`:          "a\nb\r\n\"\\n$HOME",
	`A="C:\\new"`:                      `C:\new`,
	`A="“b”"`:                          "“b”",
	`A='$HOME "\n\'`:                   `$HOME "\n\`,
	"A='a\n\n# b\nc=='\n":              "a\n\n# b\nc==",
	"A=\"a\r\n b\"\r\n":                "a\n b",
}

func TestValuesAreReadAsWritten(t *testing.T) {
	for text, want := range values {
		file, err := parse([]byte(text))
		if err != nil || !maps.Equal(file.Variables, map[string]string{"A": want}) || file.Warning != "" {
			t.Errorf("%q: %+v, %v; want %q", text, file, err, want)
		}
	}
}

func wide(order binary.AppendByteOrder, text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

func TestEachEditorSavesTheSameVariables(t *testing.T) {
	const text = "export=größe😀\n# comment\nexport b.c-d='1\n2'\nE=3"
	want := map[string]string{"export": "größe😀", "b.c-d": "1\n2", "E": "3"}
	for _, end := range []string{"\n", "\r\n", "\r", "\r\r\n"} {
		for _, form := range []string{text, text + "\n", "\ufeff" + text, text + "\n\x1a"} {
			form = strings.ReplaceAll(form, "\n", end)
			for _, data := range []string{form, wide(binary.LittleEndian, "\ufeff"+form), wide(binary.BigEndian, "\ufeff"+form)} {
				if file, err := parse([]byte(data)); err != nil || !maps.Equal(file.Variables, want) {
					t.Errorf("%q: %+v, %v; want %q", data, file, err, want)
				}
			}
		}
	}
}

func TestAReferenceIsRefusedUnlessItIsInSingleQuotes(t *testing.T) {
	for _, text := range []string{"$HOME", "a${HOME}", "${B:-1}", "$root/out", "/opt/bin:$PATH", "$PATH:/opt/bin", "/scratch/$USER", "a $(id -u)"} {
		for _, written := range []string{text, `"` + text + `"`} {
			if _, err := parse([]byte("B=1\nA=" + written)); err == nil || !strings.Contains(err.Error(), "line 2") {
				t.Errorf("%s: %v; want an error for line 2", written, err)
			}
		}
		for _, written := range []string{"'" + text + "'", `"` + strings.ReplaceAll(text, "$", `\$`) + `"`} {
			if file, err := parse([]byte("A=" + written)); err != nil || file.Variables["A"] != text {
				t.Errorf("%s: %+v, %v; want %q", written, file, err, text)
			}
		}
	}
}

func TestWhatAShellWouldExpandIsKeptWithAWarning(t *testing.T) {
	for _, text := range []string{"pa$word", "$ecret", "$argon2id$v=19$a/b", "a$(B", "a`id`", "~/data", `a\$b`, "$'a'", `%USERPROFILE%\data`} {
		file, err := parse([]byte("B=1\nA=" + text + "\nC=a$b"))
		if err != nil || file.Variables["A"] != strings.Trim(text, `"`) || !strings.HasPrefix(file.Warning, "line 2: ") {
			t.Errorf("%q: %+v, %v; want the same text and a warning for line 2", text, file, err)
		}
	}
}

// refused has lines that are wrong or ambiguous, and a part of their error.
var refused = map[string]string{
	"s3cret":                  "NAME=VALUE",
	"export s3cret":           "NAME=VALUE",
	"A: s3cret":               "NAME=VALUE",
	"=s3cret":                 "a name",
	"set A=s3cret":            "a name",
	"$env:A='s3cret'":         "a name",
	"A+=s3cret":               "a name",
	"s3cret==":                "==",
	`A="s3cret`:               "no closing quote",
	"A='s3cret’":              "no closing quote",
	"A=\"s3cret\nB=\"b\"":     "no closing quote",
	`A="s3cret\"`:             "no closing quote",
	`A="s3cret"b`:             "text follows",
	"A='s3cret\nB='#fff'":     "no closing quote",
	`A="s3cret"#b"`:           "text follows",
	`A='s3cret\'s'`:           "text follows",
	`A="C:\new_s3cret"`:       "backslash",
	`A="\\server\new_s3cret"`: "backslash",
	`A="s3cret\train"`:        "backslash",
	"A=s3cret\\\nB=1":         "backslash",
	"A=“s3cret”":              "typographic",
	"A=s3cret’ # b":           "typographic",
	"A=`s3cret`":              "backtick",
	"export A=s3cret;":        "semicolon",
	"A = #s3cret":             "or a comment",
	"A=# s3cret":              "or a comment",
	`A=s3cret"`:               "unmatched quote",
	`A={"a":"s3cret #1"}`:     "unmatched quote",
	"export A=s3cret B=2":     "two variables",
	"A=s3cret\u200bb":         "invisible",
	"A=s3cret\x1b[0m":         "invisible",
	"A=s3cret\xe9":            "UTF-8",
	"A='s3cret\xe9'":          "UTF-8",
	"A=s3cret\ufffd":          "U+FFFD",
	"# b\u2028A=s3cret":       "line separator",
	"A\x00=\x00s3cret\x00\n":  "mixes encodings",
}

func TestAnErrorHasTheLineAndNoValue(t *testing.T) {
	for text, want := range refused {
		_, err := parse([]byte("# first\r\nZ='1\r\n2'\r\n" + text))
		failed, ok := errors.AsType[*textfile.Error](err)
		if !ok || failed.Line != 4 || !strings.Contains(failed.What, want) || strings.Contains(failed.What, "s3cret") {
			t.Errorf("%q: %v; want %q for line 4, without the value", text, err, want)
		}
	}
}

func TestAWrongFileIsNamed(t *testing.T) {
	t.Chdir(t.TempDir())
	err := errors.Join(os.WriteFile("rich", []byte(`{\rtf1\ansi A=1}`), 0o600), os.WriteFile("large", nil, 0o600),
		os.Truncate("large", maxBytes+1), os.Mkdir("venv", 0o700))
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{"rich": "rich text", "large": "MiB", "venv": "", "absent": ""} {
		if _, err := Read(path); err == nil || !strings.HasPrefix(err.Error(), `"`+path+`": `) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want the path and %q", path, err, want)
		}
	}
}

func TestMoreVariablesThanAJobCanGetAreRefusedAtTheLimit(t *testing.T) {
	var data []byte
	for i := range 100_000 {
		data = fmt.Appendf(data, "V%06d=1\n", i)
	}
	_, err := parse(data)
	if failed, ok := errors.AsType[*textfile.Error](err); !ok || failed.Line != 65537 {
		t.Errorf("%v; want an error for the first line above 512 KiB", err)
	}
}

// FuzzParse checks that a file is refused with one of its lines, or has variables that a process can
// get and that are read again from their quoted form.
func FuzzParse(f *testing.F) {
	for _, table := range []map[string]string{values, refused} {
		for text := range table {
			f.Add([]byte(text))
		}
	}
	f.Add([]byte(wide(binary.LittleEndian, "\ufeffA=1\r\n")))
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`", "\r\n", `\r\n`)
	f.Fuzz(func(t *testing.T, data []byte) {
		file, err := parse(data)
		if err != nil {
			lines := 1 + strings.Count(string(data), "\n") + strings.Count(string(data), "\r")
			if failed, ok := errors.AsType[*textfile.Error](err); !ok || failed.Line < 1 || failed.Line > lines {
				t.Fatalf("%v; want one of %d lines", err, lines)
			}
			return
		}
		var quoted []byte
		for name, text := range file.Variables {
			if name == "" || strings.Contains(name, "=") || strings.ContainsRune(name+text, 0) || !utf8.ValidString(name+text) {
				t.Fatalf("%q=%q is not a variable", name, text)
			}
			if strings.Contains(text, "\n\ufeff") {
				return // a byte order mark at the start of a line is removed
			}
			quoted = append(quoted, name+`="`+escape.Replace(text)+"\"\n"...)
		}
		again, err := parse(quoted)
		if err != nil || !maps.Equal(again.Variables, file.Variables) || again.Warning != "" {
			t.Fatalf("%q: %+v, %v; want %q", quoted, again, err, file.Variables)
		}
	})
}

func TestTextAppendedInAnotherEncodingIsRefused(t *testing.T) {
	for _, data := range []string{
		"PROMPT=a\n# new" + wide(binary.LittleEndian, "PROMPT=b"),
		"A=1\nPROMPT='a' # new" + wide(binary.LittleEndian, "PROMPT=b"),
		wide(binary.LittleEndian, "\ufeffA=1\r\nPROMPT=a") + "\nPROMPT=b\n",
		wide(binary.LittleEndian, "\ufeffPROMPT=a\r\n# new") + "\nPROMPT=b\n",
	} {
		file, err := parse([]byte(data))
		if failed, ok := errors.AsType[*textfile.Error](err); !ok || failed.Line != 2 || !strings.Contains(failed.What, "encodings") {
			t.Errorf("%q: %+v, %v; want an error about the encoding of line 2", data, file, err)
		}
	}
}
