package web

import (
	"strings"

	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// maxCommand is the most bytes of a command in a list. A line of a wide screen shows fewer.
const maxCommand = 300

// commandText returns a command as a person would type it in a shell, or a hold with its reason.
func commandText(j *wire.Job) string {
	if len(j.Command) == 0 || j.Kind == "hold" {
		if j.Reason != "" {
			return j.Kind + " (" + j.Reason + ")"
		}
		return j.Kind
	}
	return wholeWords(j.Command)
}

// wholeWords returns a command as a person would type it in a shell.
func wholeWords(command []string) string {
	words := make([]string, len(command))
	for i, word := range command {
		words[i] = textfmt.ShellWord(word)
	}
	return strings.Join(words, " ")
}

// shortCommand and shortWords are commandText and wholeWords for lists.
func shortCommand(j *wire.Job) string { return textfmt.Ellipsis(commandText(j), maxCommand) }

func shortWords(command []string) string { return textfmt.Ellipsis(wholeWords(command), maxCommand) }
