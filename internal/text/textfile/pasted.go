package textfile

import (
	"regexp"
	"strings"
	"sync"
	"unicode"
)

// Pasted returns a token, a code or a pin without what a sentence or a message puts around it: white
// space, quotation marks, backticks, brackets, punctuation at its end, and the word Bearer. A secret
// that a person has chosen can contain these, so try the original text first.
func Pasted(text string) string {
	return unquoted(withoutBearer(unquoted(text)))
}

// bearer matches what precedes a token in an HTTP header. It is no part of one, which has no spaces.
var bearer = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?i)^(authorization:\s*)?bearer[\s\pZ]+`) })

func withoutBearer(text string) string {
	if !strings.ContainsFunc(text, unicode.IsSpace) { // the usual case, at each start of rc
		return text
	}
	return bearer().ReplaceAllString(text, "")
}

func unquoted(text string) string {
	const around = "\"'`‘’‚“”„«»<>()*"
	text = strings.TrimLeftFunc(text, func(r rune) bool { return Blank(r) || strings.ContainsRune(around, r) })
	return strings.TrimRightFunc(text, func(r rune) bool { return Blank(r) || strings.ContainsRune(around+".,;!。", r) })
}

// generated matches the tokens that rc creates.
var generated = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^rc_[a-z2-7]{26}$`) })

// Token is Pasted for a token that rc has created. Any other one loses only white space and the word
// Bearer, because only a controller knows whether the rest belongs to it.
func Token(text string) string {
	if token := Pasted(text); token == text || generated().MatchString(token) {
		return token
	}
	return withoutBearer(strings.TrimSpace(text))
}

// Secret returns the secret in the content of a file, without the end of its line. Only a line of
// printable ASCII is decoded, because a secret can also be random bytes. Printable text with NUL
// bytes may be UTF-16 without a byte order mark, so it is an *Error.
func Secret(data []byte) (string, error) {
	printable := func(text string) bool {
		return !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
	}
	if line := strings.TrimRight(unixLines(UTF8(data)), "\n"); printable(line) {
		return line, nil
	}
	raw := strings.TrimRight(string(data), "\r\n")
	const marksAndEnds = "\uFFFD\r\n" // Trim treats the bytes of a mark as U+FFFD
	if strings.Contains(raw, "\x00") && printable(strings.Trim(strings.ReplaceAll(raw, "\x00", ""), marksAndEnds)) {
		return "", Check("\x00", 1)
	}
	return raw, nil
}
