package main

import (
	"os"
	"strings"
	"testing"
	"time"
)

func TestHelpBecomesRoff(t *testing.T) {
	for markdown, want := range map[string]string{
		"One\n.rcignore\n\nCtrl-\\ or \\~. &lt;id>\n": "One\n\\&.rcignore\n.PP\nCtrl\\-\\e or \\(ti. <id>\n",
		"- 'a'\n- b\n": ".IP \\(bu 2\n\\(aqa\\(aq\n.IP \\(bu 2\nb\n",
		"Examples:\n\n    ls \\*\n\n    b\nText\n": ".SH EXAMPLES\n.PP\n.RS 4\n.EX\nls \\e*\n\nb\n.EE\n.RE\n.PP\nText\n",

		"| Flag | Description |\n|---|---|\n| `-a`, `--b x\\|y` | A. |\n\n| Flag | Description |\n|---|---|\n| `-h` | H. |\n": ".SH OPTIONS\n" +
			".TP\n\\fB\\-a\\fR, \\fB\\-\\-b x|y\\fR\nA.\n.TP\n\\fB\\-h\\fR\nH.\n",
	} {
		if got := body(markdown); got != want {
			t.Errorf("%q becomes\n%s\nwant\n%s", markdown, got, want)
		}
	}
}

func TestCommonFlagsReturnToTheirCommands(t *testing.T) {
	const (
		header = "| Flag | Description |\n|---|---|\n"
		as     = "| `--as ID\\|NAME` | A. |\n"
		text   = "| `-o`, `--output FORMAT` (default: text) | B. |\n"
		table  = "| `-o`, `--output FORMAT` (default: table) | C. |\n"
		common = "\n## Common flags\n\nText.\n\n" + header + as + text + table
		ps     = "\n## rc ps\n\n"
		list   = "[Common flags](#common-flags): `--as`, `--output` (default: text)\n"
	)
	got, err := expandCommonFlags(common + ps + list)
	if want := ps + header + as + text; err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if _, err := expandCommonFlags(ps + list); err == nil {
		t.Error("a flag without a description was accepted")
	}
}

func TestEachCommandHasAManualPageWithItsFlags(t *testing.T) {
	for name, p := range programs {
		text, err := os.ReadFile("../../docs/reference/" + name + ".md")
		if err != nil {
			t.Fatal(err)
		}
		pages, err := manual(string(text), "1.0.0", time.Unix(0, 0))
		if err != nil {
			t.Fatal(err)
		}
		page := func(command string) string { return pages["man"+p.section+"/"+pageName(command)+"."+p.section] }
		expanded, err := expandCommonFlags(string(text))
		if err != nil {
			t.Fatal(err)
		}
		command := name
		for line := range strings.Lines(expanded) {
			if title, ok := strings.CutPrefix(line, "## "); ok {
				command = strings.TrimSpace(title)
				if !strings.Contains(page(name), roff(pageName(command))) || !strings.Contains(page(command), roff("--help")) {
					t.Errorf("%s is not listed, or its page lacks the common flags", command)
				}
			}
			if row, ok := strings.CutPrefix(line, "| `"); ok {
				if flag, _, _ := strings.Cut(row, "`"); !strings.Contains(page(command), ".TP\n"+inline("`"+flag+"`")) {
					t.Errorf("the page of %s lacks %s", command, flag)
				}
			}
		}
	}
}
