package term

import (
	"io"

	"rcd/internal/text/suggest"
)

// LayOut formats a message for printing to w. Alternative steps each go on their own line. A single
// step goes on its own line only on a terminal, where line wrapping would otherwise split the
// command.
func LayOut(w io.Writer, message suggest.Message) string {
	if OnTerminal(w) {
		return message.Lines()
	}
	return message.LayOut()
}
