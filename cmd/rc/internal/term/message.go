package term

import (
	"io"

	"rcd/internal/textfmt"
)

// LayOut returns a message as it is printed to w. Alternative steps always have their own lines. A
// single step has one only on a terminal, whose edge would otherwise break the command.
func LayOut(w io.Writer, message string) string {
	if textfmt.HasAlternatives(message) || OnTerminal(w) {
		return textfmt.StepsBelow(message)
	}
	return textfmt.Line(message)
}
