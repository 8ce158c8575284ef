package main

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/alecthomas/kong"
	"pgregory.net/rapid"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/internal/text/suggest"
)

// drives reports whether a character must be escaped on a terminal.
func drives(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) }

func TestJSONOutputRoundTripsWithoutHiddenCharacters(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := rapid.OneOf(rapid.String(), rapid.StringOfN(rapid.RuneFrom([]rune("a\"\\\n\t\x1b\x7f\u009b\u202e\u2028\U000e0001😀")), 0, 20, -1)).Draw(t, "text")
		var out bytes.Buffer
		if err := table.PrintJSON(&out, in, false); err != nil {
			t.Fatal(err)
		}
		var back string
		if err := json.Unmarshal(out.Bytes(), &back); err != nil || back != strings.ToValidUTF8(in, "\ufffd") {
			t.Fatalf("%q is printed as %s, read as %q, error %v", in, out.Bytes(), back, err)
		}
		if line := strings.TrimSuffix(out.String(), "\n"); strings.ContainsFunc(line, drives) {
			t.Fatalf("%q is printed as %q", in, line)
		}
		if cell := human.Clean(in); strings.ContainsFunc(cell, drives) {
			t.Fatalf("%q is shown as %q", in, cell)
		}
	})
}

func TestErrorFormatFollowsTheOutputFormat(t *testing.T) {
	for line, want := range map[string]bool{
		"devices":                            false,
		"devices -o":                         true, // as it always was
		"devices -o --select x":              true,
		"devices --json":                     true,
		"jobs -o json":                       true,
		"jobs -ojson":                        true,
		"jobs -o=jsonl":                      true,
		"jobs -wo json":                      true,
		"jobs -wojsonl":                      true,
		"cp -qo=json a b:c:d":                true,
		"jobs -wo name":                      false,
		"devices -wo":                        true,
		"devices -wo name":                   false,
		"hold a:b --session tool -o json":    false, // the command's
		"jobs --output=json":                 true,
		"jobs --output json -n 3":            true,
		"jobs -o yaml":                       false,
		"jobs -o":                            false, // a mistake
		"run -d a:b tool -o json":            false, // the job's
		"run -d a:b -- tool -o json":         false,
		"--context lab run -d a tool --json": false,
		"--context lab jobs -o json":         true,
	} {
		parsed, err := kong.Trace(grammar(t), strings.Fields(line))
		if err != nil {
			t.Fatal(err)
		}
		if got := forPrograms(parsed); got != want {
			t.Errorf("rc %s: %v", line, got)
		}
	}
}

func TestShortFlagsAcceptAnEqualsSign(t *testing.T) {
	for line, want := range map[string]func(c *cli) bool{
		"jobs -o=json -n=50":    func(c *cli) bool { return c.Jobs.Output == "json" && c.Jobs.Limit == 50 },
		"jobs -wo=json":         func(c *cli) bool { return c.Jobs.Output == "json" && c.Jobs.Watch },
		"jobs -ojson -n50":      func(c *cli) bool { return c.Jobs.Output == "json" && c.Jobs.Limit == 50 },
		"devices -o=wide":       func(c *cli) bool { return c.Devices.Output == "wide" },
		"run -d=a:b -- t -d=x":  func(c *cli) bool { return c.Run.Device == "a:b" && slices.Contains(c.Run.Command, "-d=x") },
		"run -d a:b t -n=1 -o=": func(c *cli) bool { return slices.Contains(c.Run.Command, "-n=1") && c.Run.Device == "a:b" },
		"run -d a:b --cwd==x t": func(c *cli) bool { return c.Run.Cwd == "=x" },
		"run --device=a:b -- t": func(c *cli) bool { return c.Run.Device == "a:b" },
	} {
		var c cli
		parser, err := newParser(&c, "", io.Discard, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := parser.Parse(strings.Fields(line)); err != nil || !want(&c) {
			t.Errorf("rc %s: error %v, %+v %+v", line, err, c.Jobs, c.Run)
		}
	}
}

func TestAlternativesAreBelowTheMessageWithoutATerminal(t *testing.T) {
	follow, stop := suggest.RC("Follow", "logs", "-f", "j-1"), suggest.RC("Stop", "kill", "j-1")
	for want, m := range map[string]suggest.Message{
		"job j-1 assigned to a:b\n    Follow: rc logs -f j-1\n    Stop: rc kill j-1": suggest.Text("job j-1 assigned to a:b").With(follow, stop),
		"j-1 wrote 1 file. Fetch: rc fetch j-1":                                      suggest.Text("j-1 wrote 1 file").With(suggest.RC("Fetch", "fetch", "j-1")),
		"cannot read a. Fix: rm x   Fix: rm y     Fix: rm z":                         suggest.Text("cannot read a. Fix: rm x   Fix: rm y\n    Fix: rm z"),
		"no such job; see: rc jobs":                                                  suggest.Text("no such job; see: rc jobs"),
	} {
		if got := term.LayOut(io.Discard, m); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestAWrappedWarningKeepsItsCommandOnOneLine(t *testing.T) {
	command := "rc cp 'a  b' " + strings.Repeat("long ", 100) + "j-1:"
	got := wrapped(strings.Repeat("word ", 100) + "see: " + command)
	if !strings.Contains(got, "\n") || !strings.HasSuffix(got, "see: "+command) {
		t.Errorf("got %q, want wrapped words and the whole command", got)
	}
}
