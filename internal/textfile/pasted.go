package textfile

import "strings"

// Pasted returns a token, a code or a pin without what a sentence or a message puts around it: white
// space, quotation marks, backticks, brackets, and punctuation at its end. A secret that a person has
// chosen can contain these, so try the original text first.
func Pasted(text string) string {
	const around = "\"'`‘’‚“”„«»<>()*"
	text = strings.TrimLeftFunc(text, func(r rune) bool { return Blank(r) || strings.ContainsRune(around, r) })
	return strings.TrimRightFunc(text, func(r rune) bool { return Blank(r) || strings.ContainsRune(around+".,;!。", r) })
}
