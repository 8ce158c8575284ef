package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/slurm"
	"rcd/docs"
)

func grammar(t *testing.T) *kong.Kong {
	t.Helper()
	parser, err := newParser(&cli{}, "", io.Discard, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	return parser
}

// examples returns the command lines in a help text.
func examples(help string) []string {
	var lines []string
	for line := range strings.Lines(help) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "rc ") {
			line, _, _ = strings.Cut(line, " > ") // where the shell puts the output
			lines = append(lines, line)
		}
	}
	return lines
}

// split splits a command line like a shell that supports only single quotes.
func split(line string) []string {
	var words []string
	for i, part := range strings.Split(line, "'") {
		if i%2 == 1 {
			words = append(words, part)
		} else {
			words = append(words, strings.Fields(part)...)
		}
	}
	return words
}

func TestHelpExamplesParse(t *testing.T) {
	model := grammar(t).Model
	verbs := 0
	var walk func(node *kong.Node, path string)
	walk = func(node *kong.Node, path string) {
		help := node.Help + "\n" + node.Detail
		lines := examples(help)
		if !strings.Contains(help, "Example") || len(lines) == 0 {
			t.Errorf("%s --help shows no example", path)
		}
		for _, line := range lines {
			if _, err := grammar(t).Parse(split(line)[1:]); err != nil {
				t.Errorf("%s --help shows %q, which is refused: %v", path, line, err)
			}
		}
		if !strings.Contains(strings.Join(lines, "\n"), path) {
			t.Errorf("%s --help shows no example of itself", path)
		}
		for _, child := range node.Children {
			verbs++
			walk(child, fmt.Sprintf("%s %s", path, child.Name))
		}
	}
	walk(model.Node, "rc")
	if verbs < 15 {
		t.Fatalf("only %d verbs seen", verbs)
	}
}

// Commands in the documentation must be valid. The text can name a command without its arguments.
func TestCommandsInTheDocumentationParse(t *testing.T) {
	pages, err := docs.Pages("../..")
	if err != nil {
		t.Fatal(err)
	}
	n, top := 0, grammar(t).Model.Node
	for name, text := range pages {
		for _, words := range docs.Commands(text, "rc") {
			n++
			node := top
			named := true // the words are only the name of a command
			for _, word := range words[1:] {
				i := slices.IndexFunc(node.Children, func(child *kong.Node) bool { return child.Name == word })
				if named = i >= 0; !named {
					break
				}
				node = node.Children[i]
			}
			if _, ofSlurm := slurm.Find(words); ofSlurm { // these have a parser of their own
				continue
			}
			if named || slices.Contains(words, "--help") || slices.Contains(words, "[FLAGS]") {
				continue
			}
			args, _ := splitCommand(words[1:])
			if _, err := grammar(t).Parse(args); err != nil {
				t.Errorf("%s shows %q, which is invalid: %v", name, words, err)
			}
		}
	}
	if n < 100 {
		t.Errorf("only %d commands were found", n)
	}
}

// To update the page: scripts/reference.
func TestReferenceOfCommands(t *testing.T) {
	docs.Check(t, "../..", "rc.md", docs.CommandReference(grammar(t).Model), *update)
}

// skillHead is the header of the skill. AI agents use it to select a skill.
const skillHead = `---
name: leasing-a-gpu
description: Lease a GPU, board or box exclusively with the rc command line and run work on it. Use when work needs a GPU or other shared device of an rc cluster - claiming one, queueing with a deadline, reading a device's usage sheet, following a job, working inside a hold, finding out whether a program or its host has failed, and giving everything back.
---

`

// To update the skill: go test ./cmd/rc -run Skill -update.
func TestSkillIsUpToDate(t *testing.T) {
	path := filepath.Join("..", "..", "skills", "leasing-a-gpu", "SKILL.md")
	text, err := exec.Command("rc", "help", "agents").Output()
	if err != nil {
		t.Fatal(err)
	}
	want := skillHead + string(text)
	if *update {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Fatalf("%s is not what rc help agents prints; write it with -update", path)
	}
}

var (
	fenced  = regexp.MustCompile("(?ms)^```\n(.*?)^```")
	command = regexp.MustCompile(`(?m)^(?:\w+=\$\()?(rc .*?)\)?$`)
	spans   = regexp.MustCompile("`rc ([a-z]+)")
)

// shellWords splits a command line with single and double quotes.
func shellWords(line string) []string {
	var words []string
	for _, m := range regexp.MustCompile(`'([^']*)'|"([^"]*)"|(\S+)`).FindAllStringSubmatch(line, -1) {
		words = append(words, m[1]+m[2]+m[3])
	}
	return words
}

func TestCommandsInTheGuideParse(t *testing.T) {
	model := grammar(t).Model
	text, err := guide()
	if err != nil {
		t.Fatal(err)
	}
	verbs := map[string]bool{}
	for _, verb := range model.Children {
		verbs[verb.Name] = true
	}
	n := 0
	for _, block := range fenced.FindAllStringSubmatch(text, -1) {
		for _, line := range command.FindAllStringSubmatch(block[1], -1) {
			n++
			if _, err := grammar(t).Parse(shellWords(line[1])[1:]); err != nil {
				t.Errorf("%q: %v", line[1], err)
			}
		}
	}
	if n < 15 {
		t.Errorf("only %d commands found", n)
	}
	for _, span := range spans.FindAllStringSubmatch(text, -1) {
		if !verbs[span[1]] {
			t.Errorf("there is no verb %s", span[1])
		}
	}
}

func TestGuideContainsEveryExitCode(t *testing.T) {
	text, err := guide()
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range failure.ExitCodes {
		if !strings.Contains(text, "| "+e.Meaning+" |") {
			t.Errorf("code %d is missing", e.Code)
		}
	}
}
