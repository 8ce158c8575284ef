package project

import (
	"strconv"
	"strings"
	"testing"
)

func TestASetupIsReadAsAShellNeedsIt(t *testing.T) {
	const two = "pip install -r a.txt # first\nif true; then\n  echo 'a: b' \"$X\"\nfi"
	block := "|\n    " + strings.ReplaceAll(two, "\n", "\n    ") + "\n\n"
	for written, want := range map[string]string{
		"pip install -e '.[train]'":               "pip install -e '.[train]'",
		"pip install -e .[train,gpu] # a comment": "pip install -e .[train,gpu]",
		`pip install "a>=1" -i https://b:8/#c`:    `pip install "a>=1" -i https://b:8/#c`,
		`"pip install -e '.[train]'"`:             "pip install -e '.[train]'",
		`'"$RC_ENV/bin/pip" install a'`:           `"$RC_ENV/bin/pip" install a`,
		"\n    make all":                          "make all",
		"\n    - make\n    - pip install .[a]":    "make\npip install .[a]",
		">\n    pip install a\n    b":             "pip install a b",
		block:                                     two,
	} {
		for _, end := range []string{"\n", "\r\n"} {
			text := strings.ReplaceAll("defaults:\n  setup: "+written+"\n  sync: .\n", "\n", end)
			got, report := apply(t, text, Request{})
			if got.Setup != want || !strings.Contains(report.Line(), strconv.Quote(want)) {
				t.Errorf("%q: got %q and the line %q, want %q in both", text, got.Setup, report.Line(), want)
			}
		}
	}
}

func TestASetupThatYAMLWouldChangeIsRefused(t *testing.T) {
	for written, want := range map[string]string{
		"pip install a\n    pip install b":       "setup: |",
		"\n    pip install a\n    pip install b": "setup: |",
		"echo note: a":                           "setup: |",
		"\n    - echo note: a":                   "setup: |",
		`"$RC_ENV/bin/pip" install a`:            "setup: |",
		"[ -f a ] && make":                       "setup: |",
		"pip install ‘.[a]’":                     "typographic",
		"pip\u00a0install a":                     "space",
		`"make\rall"`:                            "space",
		"false":                                  "not a boolean",
		strings.Repeat("x", 20_000):              "limit",
	} {
		f, err := parse(FileName, []byte("defaults:\n  setup: "+written+"\n  sync: .\n"))
		if err == nil {
			t.Errorf("%.60q is read as %.60q", written, f.defaults.Setup)
		} else if !strings.Contains(err.Error(), want) {
			t.Errorf("%.60q: %v; want %q", written, err, want)
		}
	}
}

func TestASetupNeedsSyncAndYieldsToAFlag(t *testing.T) {
	const text = "defaults: {sync: ., setup: make}"
	for want, r := range map[string]Request{
		"skipped setup (no sync)":   {Zero: []string{"sync"}},
		"skipped setup (--without)": {Without: []string{"setup"}},
		"using " + FileName:         {Zero: []string{"setup"}},
	} {
		if got, report := apply(t, text, r); got.Setup != "" || !strings.HasSuffix(report.Line(), want) {
			t.Errorf("%+v: %q with the line %q", r, got.Setup, report.Line())
		}
	}
}
