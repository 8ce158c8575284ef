package textfmt

import (
	"strconv"
	"strings"
	"unicode"
)

// Bytes returns at most the first n bytes of a text, without those that are not UTF-8, which CBOR
// requires.
func Bytes(text string, n int) string { return strings.ToValidUTF8(text[:min(len(text), n)], "") }

// Marked is Bytes for a text from outside rc, in which ? shows the bytes that are not UTF-8.
func Marked(text string, n int) string { return Bytes(strings.ToValidUTF8(text, "?"), n) }

// Ellipsis returns a text of up to n bytes unchanged, and of a longer one its Bytes followed by ….
func Ellipsis(text string, n int) string {
	if len(text) <= n {
		return text
	}
	return Bytes(text, n) + "…"
}

// Chars returns a text in at most n characters, of which the last is … if it was longer. n must be positive.
func Chars(text string, n int) string {
	if all := []rune(text); len(all) > n {
		return Ellipsis(string(all), len(string(all[:n-1])))
	}
	return text
}

// Count returns a number with its noun, such as "1 host" or "2 hosts".
func Count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return strconv.Itoa(n) + " " + noun
}

// ShellWord returns a text as one word for a POSIX shell or zsh, in quotes if it needs them.
func ShellWord(word string) string {
	expandsInZsh := len(word) > 1 && word[0] == '=' // to the path of a program
	special := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-+=.,:/@%", r)
	}
	if word != "" && !expandsInZsh && !strings.ContainsFunc(word, special) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// ShellLine returns a program and its arguments as a line for a POSIX shell.
func ShellLine(args []string) string {
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = ShellWord(arg)
	}
	return strings.Join(words, " ")
}
