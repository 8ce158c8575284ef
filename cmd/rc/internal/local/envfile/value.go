package envfile

import (
	"errors"
	"regexp"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"rcd/internal/text/textfile"
)

// value is the value of a variable, without its quotes and its comment.
type value struct {
	text       string
	unexpanded bool // a shell would replace a part of it
	reference  bool // see HasReference
}

const typographicQuotes = "‘’‚“”„«»"

var (
	// expansion matches what a shell replaces, unless it follows a backslash. %NAME% of Windows counts only
	// at the start of a path, because a URL can contain the same characters.
	expansion = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(^|;)%[A-Za-z_]\w{2,}%|(^|[^\\])(\$[A-Za-z_{(']|` + "`)")
	})
	// reference matches ${NAME}, $(command), $name/path and a $NAME in capitals that is a whole value or
	// ends a path. It must not match passwords and hashes, such as pa$word or $argon2id$v=19.
	reference = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(^|[^\\])\$(\{[A-Za-z_]\w*[}:-]|\([a-z][^()]*\))|(^|[:/])\$([A-Za-z_]\w*/|[A-Z_][A-Z0-9_]*(:|$))`)
	})
	// secondEntry matches the end of export A=1 B=2.
	secondEntry = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\s` + namePattern + `=`) })
	// windowsPath matches the start of C:\new, .\new and \\server\new, where \n is not a line break.
	windowsPath = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^([A-Za-z]:|\.\.?|%\w+%|\\\\[\w.-]+)\\n`) })

	errUnclosed  = errors.New("the value has no closing quote; add a matching straight quote")
	errBackslash = errors.New(`a backslash in double quotes is ambiguous here; use single quotes, or write \\`)
)

// HasReference reports whether text unmistakably refers to a variable or runs a command. rc expands
// neither, so a job would get another value than a shell gives the same program.
func HasReference(text string) bool { return reference().MatchString(text) }

// cutValue reads the value at the start of text, which follows an equals sign. rest starts at the next line.
func cutValue(text string, exported bool) (v value, rest string, err error) {
	start := strings.TrimLeftFunc(text, func(r rune) bool { return r != '\n' && textfile.Blank(r) })
	switch {
	case strings.HasPrefix(start, `"`):
		v, rest, err = cutDoubleQuoted(start[1:])
	case strings.HasPrefix(start, "'"):
		var closed bool
		if v.text, rest, closed = strings.Cut(start[1:], "'"); !closed {
			err = errUnclosed
		}
	default:
		line, next, _ := strings.Cut(text, "\n")
		v, err = unquoted(line, exported)
		return v, next, err
	}
	if err != nil {
		return value{}, "", err
	}
	end, rest, _ := strings.Cut(rest, "\n")
	if extra, _ := cutComment(end); trim(extra) == "" {
		return v, rest, nil
	}
	if strings.HasPrefix(end, "#") && strings.Count(end, start[:1])%2 == 0 { // not the password "a"#b"
		return v, rest, nil
	}
	if quoted := start[:len(start)-len(rest)]; strings.Contains(strings.TrimSuffix(quoted, "\n"), "\n") {
		return value{}, "", errUnclosed // the quote that was found opens another value
	}
	if strings.HasPrefix(end, "# ") { // a comment can have an apostrophe
		return v, rest, nil
	}
	return value{}, "", errors.New("text follows the closing quote; put the whole value in one pair of quotes, and a space before a comment")
}

// cutDoubleQuoted reads up to the closing quote. It accepts only the escapes that are common in .env
// files: \t, for example, is a tab for some programs and a part of data\train for others.
func cutDoubleQuoted(text string) (v value, rest string, err error) {
	if windowsPath().MatchString(text) {
		return value{}, "", errBackslash
	}
	var out []byte
	for i := 0; i < len(text); i++ {
		switch next := text[i+1:]; {
		case text[i] == '"':
			return value{text: string(out), unexpanded: expansion().MatchString(text[:i]), reference: HasReference(text[:i])}, next, nil
		case text[i] != '\\':
			out = append(out, text[i])
		case strings.HasPrefix(next, "n"):
			out = append(out, '\n')
			i++
		case strings.HasPrefix(next, `r\n`):
			out = append(out, '\r')
			i++
		case next != "" && strings.IndexByte("\"\\$`", next[0]) >= 0:
			out = append(out, next[0])
			i++
		default:
			return value{}, "", errBackslash
		}
	}
	return value{}, "", errUnclosed
}

// cutComment splits a line at the first # that follows a space. comment is what follows the #.
func cutComment(line string) (before, comment string) {
	afterSpace := false
	for i, r := range line {
		if r == '#' && afterSpace {
			return line[:i], line[i+1:]
		}
		afterSpace = unicode.IsSpace(r)
	}
	return line, ""
}

// unquoted returns the value in the rest of a line that starts with no quote.
func unquoted(line string, exported bool) (value, error) {
	before, comment := cutComment(line)
	text := trim(before)
	first, _ := utf8.DecodeRuneInString(text)
	last, _ := utf8.DecodeLastRuneInString(text)
	afterHash, _ := utf8.DecodeRuneInString(comment)
	refuse := func(what string) (value, error) { return value{}, errors.New(what) }
	switch {
	case strings.ContainsRune(typographicQuotes, first), strings.ContainsRune(typographicQuotes, last):
		return refuse(`the value has typographic quotes; use " or '`)
	case first == '`':
		return refuse("the value starts with a backtick, but command substitution is not supported; write the value in single quotes")
	case first == '=': // also the last line of wrapped base64
		return refuse("the line has == after the name; remove one, or put the value in quotes")
	case last == '\\':
		return refuse("the value ends with a backslash; put it in single quotes, which can contain several lines")
	case last == ';' && exported:
		return refuse("the value ends with a semicolon; remove it, or put the value in quotes")
	case text == "" && comment != "" && !unicode.IsSpace(afterHash), // A = #fff
		text == "#" || strings.HasPrefix(text, "# "): // A=# none
		return refuse("# can start a value or a comment here; put a value in quotes, or spaces around the # of a comment")
	case unpaired(text, comment, `"`), unpaired(text, comment, "'"):
		return refuse("the value has an unmatched quote; put the whole value in quotes")
	case secondEntry().MatchString(text):
		return refuse("the line seems to set two variables; write one per line, or put the value in quotes")
	case strings.ContainsFunc(text, hidden):
		return refuse("the value contains an invisible character; remove it, or put the value in quotes")
	}
	home := text == "~" || strings.HasPrefix(text, "~/")
	return value{text: text, unexpanded: home || strings.Contains(text, `\$`) || expansion().MatchString(text), reference: HasReference(text)}, nil
}

// unpaired reports whether an unquoted value lacks its opening quote, or has the closing one in its comment.
func unpaired(text, comment, quote string) bool {
	return strings.Count(text, quote)%2 == 1 && (strings.HasSuffix(text, quote) || strings.Contains(comment, quote))
}

func hidden(r rune) bool { return textfile.Invisible(r) || (unicode.IsControl(r) && r != '\t') }
