package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/rogpeppe/go-internal/testscript"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/table"
)

// sixFormats are the formats of every list; text is the same as table.
var sixFormats = []string{table.FormatTable, table.FormatWide, table.FormatJSON, table.FormatJSONL, table.FormatYAML, table.FormatName}

// noGolden are commands with variable output, which no golden file can contain.
var noGolden = map[string]string{
	"version": "prints the version of Go", "cp": "prints how long it took", "token create": "prints a random secret",
	"ui": "prints random secrets", "forward": "prints random secrets and ports", "debug": "prints a size that depends on the version of Go",
}

// shownLine is one call of rc in a script.
type shownLine struct {
	words  []string // after rc
	golden bool     // what it prints is compared as a whole
}

// shownLines returns all calls of rc in the scripts.
func shownLines(t *testing.T) []shownLine {
	t.Helper()
	scripts, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(scripts) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	var all []shownLine
	for _, path := range scripts {
		raw, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		script, _, _ := strings.Cut(string(raw), "\n-- ") // the files follow
		lines := strings.Split(script, "\n")
		for i, line := range lines {
			words := strings.Fields(strings.TrimPrefix(line, "! "))
			at := slices.Index(words, "rc")
			if len(words) == 0 || at < 0 || !slices.Contains([]string{"exec", "exits", "follow"}, words[0]) {
				continue
			}
			next := append(lines[i+1:], "")[0]
			golden := strings.HasPrefix(next, "cmp stdout ") || strings.HasPrefix(next, "cmp out ") ||
				strings.HasPrefix(next, "cmpenv stdout ")
			all = append(all, shownLine{words[at+1:], golden})
		}
	}
	return all
}

// verbs returns all commands, including hidden ones, and whether each has the formats of lists.
func verbs(t *testing.T) map[string]bool {
	t.Helper()
	var c cli
	parser, err := newParser(&c, "", io.Discard, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]bool{}
	var walk func(n *kong.Node, path string)
	walk = func(n *kong.Node, path string) {
		for _, child := range n.Children {
			walk(child, strings.TrimSpace(path+" "+child.Name))
		}
		if len(n.Children) > 0 || n.Type != kong.CommandNode {
			return
		}
		all[path] = slices.ContainsFunc(n.Flags, func(f *kong.Flag) bool { return f.Name == "output" && !hasFinalObject(f) })
	}
	walk(parser.Model.Node, "")
	return all
}

// formatOf returns the format that a command line selects.
func formatOf(words []string) string {
	for i, word := range words {
		switch {
		case word == "--":
			return table.FormatTable
		case word == "--json":
			return table.FormatJSON
		case word == "-o" || word == "--output":
			if next := append(words[i+1:], "")[0]; slices.Contains(formats, next) {
				return next
			}
			return table.FormatJSON
		case strings.HasPrefix(word, "--output="):
			return strings.TrimPrefix(word, "--output=")
		case strings.HasPrefix(word, "-o="):
			return strings.TrimPrefix(word, "-o=")
		}
	}
	return table.FormatTable
}

// The scripts document the output of rc, and the golden files protect the scripts of users that
// read it.
func TestScriptsCoverAllCommandsAndFormats(t *testing.T) {
	lines := shownLines(t)
	for verb, lists := range verbs(t) {
		path := strings.Fields(verb)
		shown, golden := map[string]bool{}, map[string]bool{}
		for _, line := range lines {
			if len(line.words) < len(path) || !slices.Equal(line.words[:len(path)], path) || slices.Contains(line.words, "--help") {
				continue
			}
			format := formatOf(line.words)
			if format == table.FormatText {
				format = table.FormatTable
			}
			shown[format] = true
			golden[format] = golden[format] || line.golden
		}
		if len(shown) == 0 {
			t.Errorf("no script shows rc %s", verb)
		}
		if !lists {
			continue
		}
		for _, format := range sixFormats {
			switch {
			case !shown[format]:
				t.Errorf("no script shows rc %s -o %s", verb, format)
			case !golden[format] && noGolden[verb] == "":
				t.Errorf("no script compares the whole of rc %s -o %s with a golden file", verb, format)
			}
		}
	}
}

// follow runs a command, interrupts it after N lines, and stores its output in the files out and
// err. The exit code must be 130.
func follow(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: follow N COMMAND ARGS…")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	ctx, cancel := context.WithTimeout(context.Background(), awaitWithin)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[1], args[2:]...)
	cmd.Env = os.Environ()
	for _, name := range []string{"RC_CONTROLLER", "RC_TOKEN", "RC_SUBMITTER", "RC_CONFIG", "TZ"} {
		cmd.Env = append(cmd.Env, name+"="+ts.Getenv(name))
	}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	ts.Check(err)
	ts.Check(cmd.Start())
	var out strings.Builder
	lines := bufio.NewScanner(stdout)
	for n := 0; lines.Scan(); {
		out.WriteString(lines.Text() + "\n")
		if n++; n == want {
			ts.Check(cmd.Process.Signal(syscall.SIGINT))
		}
	}
	var exit *exec.ExitError
	if err := cmd.Wait(); !errors.As(err, &exit) || exit.ExitCode() != failure.ExitInterrupted {
		ts.Fatalf("ended with %v, having printed %s%s", err, &out, &stderr)
	}
	for name, text := range map[string]string{"out": out.String(), "err": stderr.String()} {
		ts.Check(os.WriteFile(ts.MkAbs(name), []byte(text), 0o600))
	}
}
