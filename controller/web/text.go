package web

import (
	"html/template"
	"text/template/parse"

	"rcd/internal/text/textfmt"
)

// shown returns a value of a template as a page shows it. HTML escaping alone leaves line breaks, control
// characters and marks that reverse the text after them.
func shown(value any) any {
	switch text := value.(type) {
	case string:
		return textfmt.Line(text)
	case *string:
		if text != nil {
			return textfmt.Line(*text)
		}
	}
	return value
}

// severalLines is text whose line breaks shown keeps.
type severalLines string

func lines(text string) severalLines { return severalLines(textfmt.Lines(text)) }

// escaped returns a text for HTML that no template writes.
func escaped(text string) string { return template.HTMLEscapeString(textfmt.Line(text)) }

// showAll passes every value that the templates of a set print through shown, so that no page can omit
// it. Call it before the first execution.
func showAll(set *template.Template) *template.Template {
	for _, t := range set.Templates() {
		if t.Tree != nil {
			showIn(t.Tree.Root)
		}
	}
	return set
}

func showIn(list *parse.ListNode) {
	if list == nil {
		return
	}
	for _, node := range list.Nodes {
		var branch parse.BranchNode
		switch n := node.(type) {
		case *parse.ActionNode:
			if len(n.Pipe.Decl) == 0 { // an assignment prints nothing
				call := &parse.CommandNode{NodeType: parse.NodeCommand, Args: []parse.Node{parse.NewIdentifier("shown").SetPos(n.Pos)}}
				n.Pipe.Cmds = append(n.Pipe.Cmds, call)
			}
		case *parse.IfNode:
			branch = n.BranchNode
		case *parse.RangeNode:
			branch = n.BranchNode
		case *parse.WithNode:
			branch = n.BranchNode
		}
		showIn(branch.List)
		showIn(branch.ElseList)
	}
}
