package array

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"rcd/cmd/rc/internal/cli/failure"
)

func parsed(t *testing.T, flags ...string) *Each {
	t.Helper()
	e, err := ParseEach(flags, strings.NewReader("from\nstdin\n"))
	if err != nil {
		t.Fatalf("%q: %v", flags, err)
	}
	return e
}

func TestValuesAreWhatAUserMeans(t *testing.T) {
	for text, want := range map[string]string{
		"0-3":                   "0|1|2|3",
		"0-15:5":                "0|5|10|15",
		"0-9:4":                 "0|4|8",
		"08-11":                 "08|09|10|11",
		"000-2":                 "000|001|002",
		"8-010":                 "008|009|010",
		"1-3,7":                 "1|2|3|7",
		"5-5":                   "5",
		"1..3":                  "1|2|3",
		"0..4..2":               "0|2|4",
		"1–3":                   "1|2|3",
		"-2-1":                  "-2|-1|0|1",
		"-3--2":                 "-3|-2",
		"0.1-0.3:0.1":           "0.1|0.2|0.3",
		"0-1:0.25":              "0.00|0.25|0.50|0.75|1.00",
		"2023-2025":             "2023|2024|2025",
		"1e-3,1e-4":             "1e-3|1e-4",
		"-1":                    "-1",
		"-1,0,007":              "-1|0|007",
		"2024-01-05,2024-01-06": "2024-01-05|2024-01-06",
		"2024-01,12-2024":       "2024-01|12-2024",
		"resnet-50,a-z,16:9":    "resnet-50|a-z|16:9",
		"../a,../b":             "../a|../b",
		"a, b ,c":               "a|b|c",
		",--amp":                "|--amp",
		",0-1,":                 "|0|1",
		`"",''`:                 `""|''`,
		"0:1,3:4":               "0:1|3:4",
		"12:30:00":              "12:30:00",
		"a\nb\r\nc\n":           "a|b|c",
		"k=1,k=2":               "k=1|k=2",
		"[64,64],(1,[2,3]),x":   "[64,64]|(1,[2,3])|x",
		":(,b":                  ":(|b",
		`a\,b,0\-9,\@x,C:\data`: `a,b|0-9|@x|C:\data`,
		"@-":                    "from|stdin",
		"99999999999999999999-100000000000000000000": "99999999999999999999|100000000000000000000",
	} {
		e := parsed(t, "x="+text)
		if got := strings.Join(e.Axes[0].Values, "|"); got != want || e.Warnings != nil {
			t.Errorf("%q has the values %s and the warnings %q, want %s", text, got, e.Warnings, want)
		}
	}
	if size := parsed(t, "a=1-100", "b=0-99").Size(); size != 10000 {
		t.Errorf("the largest array has %d jobs", size)
	}
}

func TestValuesThatCannotBeMeantAreRefusedWithTheNextStep(t *testing.T) {
	for flags, want := range map[string]string{
		"0-9":                            "NAME=VALUES",
		"=1":                             "NAME=VALUES",
		"x=":                             "empty",
		"x=,":                            "empty",
		"runs.csv":                       "@FILE",
		"@":                              "file",
		"@-":                             "@-: line 1",
		"x=1,,2":                         "empty",
		"x=9-0":                          "0-9",
		"x=0-9:0":                        "step",
		"x=0.10-0.50":                    "0.10-0.50:0.01",
		"x=0-99%4":                       "--at-once 4",
		"x=1e-5..1e-3":                   "@FILE",
		"x=1e-5-1e-3":                    "@FILE",
		"x=2024-01-01..2024-01-31":       "@FILE",
		"x=0-10000":                      "10000",
		"x=0-999999999999999999999999":   "10000",
		"x=0-1:0.0000000000000000000001": "10000",
		"x=1-6000,1-6000":                "10000",
		"x=0-100 y=1-100":                "10100",
		"x=1 x=2":                        "twice",
		"x=@":                            "file",
		"x=@- y=@-":                      "stdin",
		"x=@.":                           "x: .: ",
	} {
		_, err := ParseEach(strings.Fields(flags), strings.NewReader("1"))
		if failure.CodeOf(err) != failure.ExitUsage || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want a usage error with %q", flags, err, want)
		}
	}
	if _, err := ParseEach([]string{"x=@missing"}, nil); failure.CodeOf(err) != failure.ExitNotFound {
		t.Errorf("a missing file: %v", err)
	}
}

func TestQuotesInAListGetASpellingThatWorks(t *testing.T) {
	for _, c := range []struct{ list, spelling, values string }{
		{`'0.9,0.99','0.8,0.95'`, `0.9\,0.99,0.8\,0.95`, "0.9,0.99|0.8,0.95"},
		{`x, "1,2,3"`, `x,1\,2\,3`, "x|1,2,3"},
		{`“1,2”,k='3,4'`, `1\,2,k=3\,4`, "1,2|k=3,4"},
		{`'adam', 'sgd'`, `adam,sgd`, "adam|sgd"},
	} {
		if e := parsed(t, "b="+c.list); len(e.Warnings) != 1 || !strings.Contains(e.Warnings[0], "b="+c.spelling) {
			t.Errorf("%s: %q, want a warning with %s", c.list, e.Warnings, c.spelling)
		}
		if e := parsed(t, "b="+c.spelling); strings.Join(e.Axes[0].Values, "|") != c.values || e.Warnings != nil {
			t.Errorf("%s: %+v, want %s", c.spelling, e, c.values)
		}
	}
	for _, list := range []string{`Ann's,Bob's`, `5",6"`, `{"a":1,"b":2},['c','d']`, `k='a',k='b'`} {
		if e := parsed(t, "b="+list); e.Warnings != nil {
			t.Errorf("%s: %q, want no warning", list, e.Warnings)
		}
	}
}

func fileFlag(t *testing.T, content string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "values.txt")
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return "x=@" + name
}

func TestAFileHasTheSameValuesHoweverItWasSaved(t *testing.T) {
	wide := ""
	for _, unit := range utf16.Encode([]rune("\ufeff0-9\r\na, b\r\n#größe\r\n")) {
		wide += string([]byte{byte(unit), byte(unit >> 8)})
	}
	for name, content := range map[string]string{
		"plain":            "0-9\na, b\n",
		"no final newline": "0-9\na, b",
		"Windows":          "\ufeff0-9\r\na, b\r\n\x1a",
		"old Mac":          "0-9\ra, b\r",
		"UTF-16":           wide,
		"blank lines":      "\n0-9\n \t\n\na, b\n\n",
		"spaces":           "  0-9\u00a0\n\u200ba, b\t\n",
		"comments":         "# shards\n0-9\n#7\na, b\n",
		"Latin-1 comment":  "# gr\xf6\xdfe\n0-9\na, b\n",
	} {
		if got := parsed(t, fileFlag(t, content)).Axes[0].Values; !slices.Equal(got, []string{"0-9", "a, b"}) {
			t.Errorf("%s: %q", name, got)
		}
	}
	if got := parsed(t, fileFlag(t, `\#fff`)).Axes[0].Values; got[0] != "#fff" {
		t.Errorf("an escaped # gives %q", got)
	}
	for content, want := range map[string]string{
		"\n# only\n":                   "no values",
		"a\ngr\xf6\xdfe\n":             "line 2",
		"PK\x03\x04\x00\x00":           "not text",
		strings.Repeat("1\n", 10001):   "10000",
		strings.Repeat("1", 16<<20+10): "16 MiB",
	} {
		if _, err := ParseEach([]string{fileFlag(t, content)}, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: %v, want an error with %q", content, err, want)
		}
	}
}

func TestProbableMistakesGetOneWarning(t *testing.T) {
	for _, flag := range []string{"x=1 2 3", "x=[1,2,3]", "x=*.csv", "x=1-5,3,4", fileFlag(t, "1,2,3\n"), fileFlag(t, "#fff\nred\n")} {
		if e := parsed(t, flag); len(e.Warnings) != 1 {
			t.Errorf("%s: warnings %q", flag, e.Warnings)
		}
	}
	for text, want := range map[string]string{
		"{seed} {lr} {{seed}}":                "",
		`{"a": 1} {} {print $1} {epoch} {id}`: "",
		"${SEED} ${sed} ${seed:-1}":           "",
		"out/{sed}/{sed}":                     "{seed}",
		"{seeds}":                             "{seed}",
		"{LR}":                                "{lr}",
		"{ seed }":                            "{seed}",
		"{seed:03d}":                          "{seed}",
	} {
		e := parsed(t, "seed=0-9", "lr=1,2")
		e.CheckBraces([]string{text})
		if got := strings.Join(e.Warnings, "\n"); len(e.Warnings) != min(len(want), 1) || !strings.Contains(got, want) {
			t.Errorf("%s: warnings %q, want one with %q", text, got, want)
		}
	}
}

func TestAParameterWrittenAsAShellVariableIsRefused(t *testing.T) {
	e := parsed(t, "seed=0-9", "lr=1,2")
	for text, refused := range map[string]bool{
		"train --lr ${lr}":            true,
		`echo \${seed} ${seed}`:       true,
		`echo \${seed}`:               false,
		"{lr} $lr ${LR} ${seed:-1} $": false,
	} {
		if err := CheckDollars(e.Axes, []string{"sh", text}); (err != nil) != refused {
			t.Errorf("%s: error %v, want a refusal: %v", text, err, refused)
		}
	}
}

func TestSpellingsOfOtherToolsKeepTheirValuesAndShowThatOfRC(t *testing.T) {
	for text, want := range map[string]string{
		"1:10:2":              "x=1-10:2,",
		"0:9":                 "x=0-9,",
		"range(0,10,2)":       "x=0-8:2,",
		"range(1, 10, 4)":     "x=1-9:4,",
		"range(5)":            "x=0-4,",
		"range(-2,3)":         "x=-2-2,",
		"np.arange(0,1,0.25)": "x=0-0.75:0.25,",
		"{0..9}":              "x=0..9",
		"range(9,0,-1)":       "a range such as",
		"choice(a,b)":         "a list such as",
		"--amp,":              "x=,--amp",
	} {
		e := parsed(t, "x="+text)
		if axis := e.Axes[0]; !slices.Equal(axis.Values, []string{strings.TrimSuffix(text, ",")}) || axis.OmitEmpty || len(e.Warnings) != 1 || !strings.Contains(e.Warnings[0], want) {
			t.Errorf("%s: %+v with the warnings %q, want one with %q", text, axis, e.Warnings, want)
		}
	}
}

func TestAListFromASpreadsheetHasItsCellsAsValues(t *testing.T) {
	for content, want := range map[string]string{
		"\"0.1\"\n\"a \"\"b\"\"\"\n":    `0.1|a "b"`,
		"sep=;\n1;;\n;;\n\"\"\n2;;\n":   "1|2",
		"# rates\n\"0,001\"\n\"0,5\"\n": "0.001|0.5",
		"1,2\n3,\n":                     "1,2|3,", // each line of several columns stays one value
		"\"a\" -b\n":                    `"a" -b`,
		"My report\n\"\"\n1\n2\n":       "line 1: the row",
		"1\n2\n\nTotal\n":               "line 4: the row",
		"1\n#DIV/0!\n":                  "line 2: #DIV/0!",
		",,\n":                          "no values",
	} {
		path := filepath.Join(t.TempDir(), "values.CSV")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		e, err := ParseEach([]string{"x=@" + path}, nil)
		if err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %s", content, err, want)
		} else if err == nil && strings.Join(e.Axes[0].Values, "|") != want {
			t.Errorf("%q: %q, want %s", content, e.Axes[0].Values, want)
		}
	}
}

func csvFlag(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "values.csv")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return "x=@" + path
}

func TestAWarningAboutAValueFileShowsWhatTheJobReceives(t *testing.T) {
	for _, c := range []struct{ flag, want, warning string }{
		{csvFlag(t, "SELECT 1;\nSELECT 2;\n"), "SELECT 1;|SELECT 2;", `including "SELECT 1;"`},
		{csvFlag(t, "\"a, b\"\nc, d\n"), "a, b|c, d", `including "a, b"`},
		{csvFlag(t, "a.png\nb.png,\n"), "a.png|b.png", `"b.png," is passed as "b.png"`},
		{csvFlag(t, "1;\n2;\n"), "1|2", `"1;" is passed as "1"`},
		{csvFlag(t, "sep=;\na.png;\nb.png;\n"), "a.png|b.png", `"a.png;" is passed as "a.png"`},
		{fileFlag(t, "x\ny\n"), "x|y", `including "x"`},
		{fileFlag(t, "adam,cosine\nsgd,1\n"), "adam,cosine|sgd,1", `including "adam,cosine"`},
	} {
		e, err := ParseEach([]string{c.flag}, nil)
		if err != nil {
			t.Errorf("error %v, want %s", err, c.want)
		} else if got := strings.Join(e.Axes[0].Values, "|"); got != c.want || len(e.Warnings) != 1 || !strings.Contains(e.Warnings[0], c.warning) {
			t.Errorf("%s with the warnings %q, want %s and %s", got, e.Warnings, c.want, c.warning)
		}
	}
}

func TestAHeaderInAListOfValuesIsRefused(t *testing.T) {
	flags := []string{fileFlag(t, "x\n1\n"), fileFlag(t, "model,X\na,1\nb,2\n")}
	for _, content := range []string{"x\n1\n", "\"X\"\na\n", "model,lr\na,1\n", "\"model\";\"lr\"\na;0,5\n", "a;lr;b;\nx;0,001;y;\n", "model\tlr\na\t1\n"} {
		flags = append(flags, csvFlag(t, content))
	}
	for i, flag := range flags {
		if _, err := ParseEach([]string{flag}, nil); err == nil || !strings.Contains(err.Error(), "--each @") {
			t.Errorf("file %d: error %v, want advice to read a table", i, err)
		}
	}
}

func TestATableThatIsGivenForOneNameGetsAWarning(t *testing.T) {
	for content, warns := range map[string]bool{
		"model,opt\na,b\n": true, "\"model\";\"opt\"\na;b\n": true, "model\topt\na\tb\n": true,
		"a\nb\n": false, "[1,2]\n[3,4]\n": false, "cd a; make\ncd b; make\n": false,
	} {
		e := parsed(t, fileFlag(t, content))
		if len(e.Axes[0].Values) != 2 || strings.Contains(strings.Join(e.Warnings, ""), "--each @") != warns {
			t.Errorf("%q: values %q, warnings %q", content, e.Axes[0].Values, e.Warnings)
		}
	}
	if !looksLikeTable("RUNS.CSV", []string{"lr", "1"}) || looksLikeTable("files.csv", []string{"a.png", "b.png"}) {
		t.Error("in a .csv file with one column, only a name shows a header")
	}
}

func TestValuesMustFitTheirPlaceInTheCommand(t *testing.T) {
	for _, c := range []struct{ values, command, want string }{
		{values: "python a.py,./b.sh --fast", command: "{x}", want: "sh -c '{x}'"},
		{values: "ls,python a.py", command: "{x} out", want: "sh -c '{x} out'"},
		{values: "/my files/a,/my files/b", command: "{x}", want: "sh -c"},
		{values: "python a.py,python b.py", command: "sh -c {x}"},
		{values: "./a,./b", command: "{x}"},
		{values: ",a", command: "train --tag {x}", want: "--tag={x}"},
		{values: ",--amp", command: "train --fast {x}"},
		{values: ",a", command: "train --tag={x} {x}"},
	} {
		e := parsed(t, "x="+c.values)
		e.CheckCommand(strings.Fields(c.command))
		if got := strings.Join(e.Warnings, "\n"); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: warnings %q", c, e.Warnings)
		}
	}
}

func TestARangeOfLongNumbersIsRefusedBeforeItFillsTheMemory(t *testing.T) {
	zeros := strings.Repeat("0", 100_000)
	for _, list := range []string{zeros + "-9999", "0-9999:1." + zeros[:10_000], strings.Repeat(zeros[:900]+"-999,", 10), "0-1:0." + strings.Repeat(zeros, 11)} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := listValues(list)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, errTooLong) || used > 100<<20 {
			t.Errorf("%.20s: error %.200v after %d MiB", list, err, used>>20)
		}
	}
}
