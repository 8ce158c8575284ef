package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// completeCommand is the hidden command that the completion scripts of the Debian package call. They are
// those of rc under another name, so it has the same arguments and output as rc __complete.
const completeCommand = "__complete"

// complete prints the commands or flags that begin with the last word of a command line, each with a tab and
// its help. For a value it prints nothing, and the shell offers files. It returns the exit code.
func complete(out io.Writer, words []string) int {
	parser, err := newParser(new(cli))
	if err != nil || len(words) == 0 {
		return 1
	}
	node, current := parser.Model.Node, words[len(words)-1]
	for _, word := range words[:len(words)-1] {
		if i := slices.IndexFunc(node.Children, func(child *kong.Node) bool { return child.Name == word }); i >= 0 {
			node = node.Children[i]
		}
	}
	var flags []*kong.Flag
	if node.DefaultCmd != nil {
		flags = slices.Concat(node.DefaultCmd.AllFlags(true)...)
	} else {
		flags = slices.Concat(node.AllFlags(true)...)
	}
	if len(words) > 1 && slices.ContainsFunc(flags, func(flag *kong.Flag) bool {
		before := words[len(words)-2]
		return !flag.IsBool() && (before == "--"+flag.Name || before == "-"+string(flag.Short))
	}) {
		return 0
	}
	var lines strings.Builder
	suggest := func(word, help string) {
		if strings.HasPrefix(word, current) {
			lines.WriteString(word + "\t" + help + "\n")
		}
	}
	for _, child := range node.Children {
		if !child.Hidden {
			suggest(child.Name, child.Help)
		}
	}
	if strings.HasPrefix(current, "-") {
		for _, flag := range flags {
			suggest("--"+flag.Name, flag.Help)
		}
	}
	if _, err := fmt.Fprint(out, lines.String()); err != nil {
		return 1
	}
	return 0
}
