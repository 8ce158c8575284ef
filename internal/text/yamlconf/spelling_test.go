package yamlconf

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"pgregory.net/rapid"

	"rcd/internal/text/textfile"
)

type values struct {
	Text   string            `yaml:"text"`
	Wait   time.Duration     `yaml:"wait"`
	On     *bool             `yaml:"enabled"`
	Count  int               `yaml:"count"`
	Bytes  int64             `yaml:"bytes" unit:"bytes"`
	Labels map[string]string `yaml:"labels"`
}

func inUTF16(text string) []byte {
	data, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\uFEFF"+text)))
	return data
}

func TestTextStaysAsTyped(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.StringMatching(`12\.10|007|010|0x1F|1_000|1e3|True|no|\.inf|a\x{a0}b|[-+]?[0-9]{1,25}(\.[0-9]{1,4})?`).Draw(t, "text")
		var v values
		text := fmt.Sprintf("text: &a %s\nlabels: {%[1]s: *a, tagged: !!str %[1]s}\n", want)
		if err := Decode("f", []byte(text), &v); err != nil || v.Text != want || v.Labels[want] != want || v.Labels["tagged"] != want {
			t.Fatalf("%+v, %v", v, err)
		}
	})
}

func TestValuesAreReadByTheirType(t *testing.T) {
	for text, want := range map[string]values{
		"wait: 7d":                              {Wait: 7 * 24 * time.Hour},
		"wait: 90min":                           {Wait: 90 * time.Minute},
		"wait: 2H":                              {Wait: 2 * time.Hour},
		"wait: 2:00:00":                         {Wait: 2 * time.Hour},
		"wait: 1-00:00:00":                      {Wait: 24 * time.Hour},
		"wait: 2\u00a0hours":                    {Wait: 2 * time.Hour},
		"enabled: no":                           {On: new(false)},
		"enabled: 'ON'":                         {On: new(true)},
		"count: 010":                            {Count: 10},
		"count: 0x10":                           {Count: 16},
		"count: 1_000":                          {Count: 1000},
		"bytes: 1.5 GB":                         {Bytes: 3 << 29},
		"bytes: 1e3":                            {Bytes: 1000},
		"text: a\tb":                            {Text: "a b"},
		"text: “a b”":                           {Text: "a b"},
		"text: \"a:\u00a0b \\\" #\t\"\u00a0# c": {Text: "a:\u00a0b \" #\t"},
		"text: |\n  a:\u00a0b\n  \t# c\ncount:\u00a01":     {Text: "a:\u00a0b\n\t# c\n", Count: 1},
		"text: a#b # caf\xe9":                              {Text: "a#b"},
		"labels: {<<: [{a: 1, b: 1}, {b: 2, c: 2}], a: 0}": {Labels: map[string]string{"a": "0", "b": "1", "c": "2"}},
	} {
		var got values
		if err := Decode("f", []byte(text), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v", text, got, err)
		}
	}
}

func TestEverySpellingOfAFileGivesTheSameValues(t *testing.T) {
	// _ is a space, ~ can be one, and > is indentation.
	const form = "#_c~\nhost~:_box_#_c\ncontrollers:_[~a:1,_'b:2'~]~\ndevices:\n>-_name:_gpu0\n>  labels:_{vram:_80G,_note:_it's a b}\n"
	want := config{Host: "box", Controllers: []string{"a:1", "b:2"}, Devices: []device{{Name: "gpu0", Labels: map[string]string{"vram": "80G", "note": "it's a b"}}}}
	rapid.Check(t, func(t *rapid.T) {
		pick := func(from ...string) string { return rapid.SampledFrom(from).Draw(t, "spelling") }
		text := strings.NewReplacer("-_", "-"+pick(" ", "\u00a0"), ">", pick("  ", "\t", "\u00a0\u00a0")).Replace(form)
		for strings.ContainsAny(text, "_~") {
			text = strings.Replace(text, "_", pick(" ", "\t", "\u00a0", "\u202f", " \u200b"), 1)
			text = strings.Replace(text, "~", pick("", " ", "\t", "\u00a0", "\u200b"), 1)
		}
		text = fmt.Sprintf(pick("%s", "---\n%s...\n"), text)
		text = strings.ReplaceAll(text, "\n", pick("\n", "\r\n", "\r"))
		for _, data := range [][]byte{[]byte(text), []byte("\uFEFF" + text), inUTF16(text)} {
			var got config
			if err := Decode("f", data, &got); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("%q: got %+v, %v", text, got, err)
			}
		}
	})
}

func TestDoubtfulFilesGetTheCauseAndTheLine(t *testing.T) {
	for text, want := range map[string]string{
		"text: a\nwait: 24:00":          `f:2: "24:00"`,
		"text: a\nenabled: maybe":       `f:2: "maybe"`,
		"text: a\nbytes: 3 apples":      `f:2: "3 apples"`,
		"labels:\n  a:\n\tb: 1":         "f:3: the meaning of the indentation depends on the width of a tab",
		"```yaml\ntext: a\n```":         "f:1: ",
		"count: 1\ntext:a\nwait: 1s":    "f:2: a key needs a colon and a space",
		"text = a":                      "f:1: found KEY=VALUE",
		"// note\ntext: a":              "f:1: a comment starts with #",
		"text: a\ncount: 1.000":         "f:2: 1.000 is read as 1;",
		"text: a\nlabels: {cuda: 12,4}": `f:2: "4" has no value`,
	} {
		d, err := Parse("f", []byte(text))
		if err == nil {
			err = d.Decode(&values{})
		}
		if err == nil {
			err = errors.New(strings.Join(d.Notices, "\n"))
		}
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %q, want %s", text, err, want)
		}
	}
}

func TestOnlyCommentsCanHaveAnotherEncoding(t *testing.T) {
	for _, damage := range []string{"\xe9", "\uFFFD"} {
		for _, form := range []string{"text: un caf?", `text: "no #3 caf?"`, "text: a#?", "text: 'a\n  # ?'", "text: |\n  # ?", "labels: {?a: b}"} {
			text := "# ?\n" + form
			err := Decode("f", []byte(strings.ReplaceAll(text, "?", damage)), &values{})
			if at, ok := errors.AsType[*Error](err); !ok || at.Line != 1+strings.Count(text, "\n") || !strings.HasSuffix(at.What, "save it as UTF-8") {
				t.Errorf("%q with %q: got %v, want a refusal of the last line", text, damage, err)
			}
		}
		var got values
		text := strings.ReplaceAll("# ?\ntext: |- # ?\n  a\n# ?\nlabels: { # ?\n  b: 'c' } # ?\n  # ?\ncount: 1 # ?", "?", damage)
		want := values{Text: "a", Labels: map[string]string{"b": "c"}, Count: 1}
		if err := Decode("f", []byte(text), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v", text, got, err)
		}
	}
}

func TestTextAppendedInAnotherEncodingIsRefused(t *testing.T) {
	for _, data := range []string{
		"text: a\n# new" + string(inUTF16("count: 1")[2:]),
		"count: 1\ntext: a\x00",
		string(inUTF16("text: a\r\n# new")) + "\ncount: 1\n",
		string(inUTF16("count: 1\r\ntext: a")) + "\nwait: 1s\n",
	} {
		err := Decode("f", []byte(data), &values{})
		if at, ok := errors.AsType[*Error](err); !ok || at.Line != 2 || !strings.HasSuffix(at.What, "save it as UTF-8") {
			t.Errorf("%q: got %v, want a refusal of line 2", data, err)
		}
	}
}

func TestLooseKeysHaveAnySpelling(t *testing.T) {
	var c config
	err := DecodeLoose("f", []byte("host: a\nHost: b\nDevices: [{max-runtime: 1s}]\n"), &c)
	if want := (config{Host: "a", Devices: []device{{MaxRuntime: time.Second}}}); err != nil || !reflect.DeepEqual(c, want) {
		t.Errorf("got %+v, %v", c, err)
	}
}

func TestSetKeyEditsAFileInAnyEncoding(t *testing.T) {
	for _, data := range [][]byte{inUTF16("host: a\r\n# c\r\n"), []byte("\uFEFFhost\u00a0: a\n# c\n")} {
		if got, err := SetKey("f", data, "host", "b"); err != nil || string(got) != "host: b\n# c\n" {
			t.Errorf("%q: got %q, %v", data, got, err)
		}
	}
}

func TestSmallFilesCannotNeedMuchMemory(t *testing.T) {
	lines := func(n int, line func(i int) string) string {
		var text strings.Builder
		for i := range n {
			text.WriteString(line(i) + "\n")
		}
		return text.String()
	}
	for name, c := range map[string]struct{ text, want string }{
		"brackets":    {"a: " + strings.Repeat("[", 20_000) + strings.Repeat("]", 20_000), "nested"},
		"braces":      {strings.Repeat("{a: ", 10_000), "nested"},
		"dashes":      {strings.Repeat("- ", 20_000) + "a", "nested"},
		"questions":   {strings.Repeat("? ", 20_000) + "a", "nested"},
		"anchors":     {strings.Repeat("&a ", 10_000) + "a", "nested"},
		"tags":        {strings.Repeat("!a ", 10_000) + "a", "nested"},
		"indentation": {lines(280, func(i int) string { return strings.Repeat(" ", i) + "a:" }), "nested"},
		"keys":        {lines(MaxKeys+1, func(i int) string { return fmt.Sprintf("k%d: 1", i) }), "keys"},
		"a long key":  {strings.Repeat("k", 20_000) + ": [" + strings.Repeat("1,", 10_000) + "]", "too long"},
		"aliases":     {"a0: &a0 [1]\n" + lines(70, func(i int) string { return fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]", i+1, i) }), "aliases"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := DecodeLoose("f", []byte(c.text), new(map[string]any))
		runtime.ReadMemStats(&after)
		if used := (after.TotalAlloc - before.TotalAlloc) >> 20; !errors.As(err, new(*Error)) || !strings.Contains(err.Error(), c.want) || used > 50 {
			t.Errorf("%s: %d MiB, %v", name, used, err)
		}
	}
	for depth, valid := range map[int]bool{MaxDepth: true, MaxDepth + 1: false} {
		if _, err := Parse("f", []byte(strings.Repeat("[", depth)+strings.Repeat("]", depth))); (err == nil) != valid {
			t.Errorf("%d levels: %v", depth, err)
		}
	}
	if _, err := Parse("f", []byte("devices:\n"+strings.Repeat("- name: a\n  labels: {a: 1, b: [2]}\n  files:\n  - x\n", 256))); err != nil {
		t.Errorf("many devices: %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	for _, text := range []string{"text: &a 007\nlabels: {<<: {a: *a}}\n", "wait:\u00a07d\nbytes: 1G\n", "devices:\n\t- name: |\n\t    x\n", "```\n? a\n: [b: c]\n```"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, v := range []any{&values{}, &config{}, new(any)} {
			if err := Decode("f", data, v); err != nil && len(data) <= MaxSize && !errors.As(err, new(*Error)) {
				t.Fatalf("an error without a place: %v", err)
			}
		}
		plain := !bytes.ContainsFunc(data, func(r rune) bool { return r != ' ' && r != '\n' && textfile.Blank(r) })
		if spaced := respace(string(data), 4).out.String(); (plain && spaced != string(data)) || strings.Count(spaced, "\n") != bytes.Count(data, []byte("\n")) {
			t.Fatalf("the text has changed: %q", spaced)
		}
	})
}
