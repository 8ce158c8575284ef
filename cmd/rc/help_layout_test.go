package main

import (
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"rcd/cmd/rc/internal/help"
)

// printed returns what a printer shows for a command.
func printed(t *testing.T, parser *kong.Kong, printer kong.HelpPrinter, command *kong.Node) string {
	t.Helper()
	var out strings.Builder
	parser.Stdout, parser.Stderr = &out, io.Discard
	ctx := &kong.Context{Kong: parser}
	if command.Parent != nil {
		ctx.Path = []*kong.Path{{Command: command}}
	}
	if err := printer(kong.HelpOptions{}, ctx); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// allCommands returns a command and all below it.
func allCommands(command *kong.Node) []*kong.Node {
	all := []*kong.Node{command}
	for _, child := range command.Children {
		all = append(all, allCommands(child)...)
	}
	return all
}

func TestEachVerbHasAGroup(t *testing.T) {
	parser := grammar(t)
	text := printed(t, parser, help.Full, parser.Model.Node)
	for _, verb := range parser.Model.Children {
		if verb.Group == nil || !slices.Contains([]string{"Run", "Inspect", "Interact", "Administer", "Set up"}, verb.Group.Title) {
			t.Errorf("rc %s has no group of rc --help; add the tag group", verb.Name)
		} else if !regexp.MustCompile(`(?m)^` + verb.Group.Title + `:\n(  .*\n)*  ` + verb.Name + ` +` + regexp.QuoteMeta(verb.Help) + `$`).MatchString(text) {
			t.Errorf("rc help does not show %s in one line below %s", verb.Name, verb.Group.Title)
		}
	}
}

func TestHelpOverviewListsEveryCommandOnce(t *testing.T) {
	parser := grammar(t)
	text := printed(t, parser, help.Brief, parser.Model.Node)
	tables := regexp.MustCompile(`\nEveryday commands:\n(  init .*\n(?:  \w.*\n){9,13})\nMore commands:\n((?:  .*\n)+)`).FindStringSubmatch(text)
	if tables == nil {
		t.Fatalf("rc --help does not lead with init and about a dozen commands:\n%s", text)
	}
	var got, want []string
	for line := range strings.Lines(tables[1]) {
		got = append(got, strings.Fields(line)[0])
	}
	for line := range strings.Lines(tables[2]) {
		names := line[strings.LastIndex(line, "  "):] // after the group title
		got = append(got, strings.Fields(strings.ReplaceAll(names, ",", ""))...)
	}
	for _, command := range parser.Model.Children {
		want = append(want, command.Name)
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("rc --help lists %q, want %q", got, want)
	}
}

func TestHelpFitsATerminalAndNamesEveryFlag(t *testing.T) {
	// The most lines of --help: two screens.
	const most = 50
	parser := grammar(t)
	words := func(text string) string {
		return strings.Join(strings.Fields(strings.ReplaceAll(text, "\\\n", "")), " ")
	}
	for _, command := range allCommands(parser.Model.Node) {
		name := command.FullPath()
		brief, full := printed(t, parser, help.Brief, command), printed(t, parser, help.Full, command)
		for line := range strings.SplitSeq(brief+full, "\n") {
			if len([]rune(line)) > 80 {
				t.Errorf("the help of %s has the long line %q", name, line)
			}
		}
		if n := strings.Count(brief, "\n"); n > most {
			t.Errorf("%s --help has %d lines; give it a brief", name, n)
		}
		if blocks := strings.Split(brief, "\n\n"); !strings.HasPrefix(blocks[2], "Examples:\n    ") {
			t.Errorf("%s --help does not begin with examples", name)
		}
		for _, flag := range command.Flags {
			if flag.Hidden {
				continue
			}
			if !strings.Contains(strings.ReplaceAll(words(brief), "/--", ", --")+" ", " "+flag.String()+" ") {
				t.Errorf("%s --help does not name %s", name, flag)
			}
			if !strings.Contains(words(full), words(flag.String()+" "+flag.Help)) {
				t.Errorf("the full help of %s does not explain %s", name, flag)
			}
		}
		for line := range strings.Lines(command.Detail) {
			if !strings.Contains(words(full), words(line)) {
				t.Errorf("the full help of %s lacks %q", name, line)
			}
		}
	}
}

func TestBriefsShowOnlyWhatExists(t *testing.T) {
	parser := grammar(t)
	flagLine, manual := regexp.MustCompile(`(?m)^  +((?:-\w, )?--\S+)  `), regexp.MustCompile(`Manual: (\S+)`)
	briefs := 0
	for _, command := range parser.Model.Children {
		brief := printed(t, parser, help.Brief, command)
		page := manual.FindStringSubmatch(brief)
		if page == nil {
			continue
		}
		briefs++
		if _, err := os.Stat("../../" + page[1]); err != nil {
			t.Error(err)
		}
		for _, line := range examples(brief) {
			line, _, _ = strings.Cut(line, " # ")
			if _, err := grammar(t).Parse(split(line)[1:]); err != nil {
				t.Errorf("%q: %v", line, err)
			}
		}
		common := flagLine.FindAllStringSubmatch(brief, -1)
		if len(common) == 0 || len(common) > 10 {
			t.Errorf("rc %s --help explains %d flags, want 1 to 10", command.Name, len(common))
		}
		for _, m := range common {
			if !slices.ContainsFunc(command.Flags, func(flag *kong.Flag) bool { return flag.String() == m[1] }) {
				t.Errorf("rc %s has no flag %s", command.Name, m[1])
			}
		}
	}
	if briefs < 6 {
		t.Errorf("only %d briefs found", briefs)
	}
}
