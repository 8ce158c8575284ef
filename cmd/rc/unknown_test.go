package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"rcd/cmd/rc/internal/cli/foreign"
)

func TestAdviceNamesOnlyCommandsAndFlagsThatExist(t *testing.T) {
	parser, err := newParser(new(cli), "", io.Discard, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	child := func(parent *kong.Node, name string) *kong.Node {
		if at := slices.IndexFunc(parent.Children, func(n *kong.Node) bool { return n.Name == name }); at >= 0 {
			return parent.Children[at]
		}
		return nil
	}
	for _, e := range slices.Concat(foreign.Commands, foreign.Flags) {
		for verb := range strings.SplitSeq(e.Verbs, " ") {
			node, words := child(parser.Model.Node, verb), strings.Fields(strings.NewReplacer(",", "", ";", "", "=", " ").Replace(e.Advice))
			for i, word := range words {
				if word == "rc" {
					if node = child(parser.Model.Node, words[i+1]); node == nil {
						t.Fatalf("%q: no command %s", e.Advice, words[i+1])
					}
				}
				if name, isFlag := strings.CutPrefix(word, "--"); isFlag && name != "" && !slices.ContainsFunc(node.Flags, func(f *kong.Flag) bool { return f.Name == name }) {
					t.Errorf("%q: rc %s has no flag %s", e.Advice, node.Name, word)
				}
			}
		}
	}
}
