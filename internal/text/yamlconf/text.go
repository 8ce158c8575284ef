package yamlconf

import (
	"cmp"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"

	"rcd/internal/text/textfile"
)

// spacer replaces the tabs and the no-break or invisible spaces that separate the parts of a document
// by plain spaces. Quoted text stays, as do no-break spaces within a value, and the numbers of lines.
type spacer struct {
	tab int // columns of a tab
	out strings.Builder

	quote  rune // that started the current string, or 0
	flow   int  // open brackets and braces
	block  int  // the lines with more indentation belong to a block scalar; -1: there is none
	tabbed int  // the first line that is indented with a tab, or 0

	damage error // the first error of textfile.Check outside of a comment
}

// blockStart matches the rest of a line that starts a block scalar.
var blockStart = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[|>][-+0-9]*(\s+#.*|\s*)$`) })

// respace runs a spacer on text.
func respace(text string, tab int) *spacer {
	s := &spacer{tab: tab, block: -1}
	for i, line := range strings.Split(text, "\n") {
		if i > 0 {
			s.out.WriteByte('\n')
		}
		indent := len(line) - len(strings.TrimLeft(line, " "))
		comment := ""
		if s.block >= 0 && (indent > s.block || indent == len(line)) {
			s.out.WriteString(line)
		} else {
			s.block = -1
			comment = s.line(i+1, line)
		}
		s.damage = cmp.Or(s.damage, textfile.Check(strings.TrimSuffix(line, comment), i+1))
	}
	return s
}

// line writes a line that is not part of a block scalar, and returns its comment.
func (s *spacer) line(number int, rest string) (comment string) {
	column, parent := 0, 0 // parent is the column of the last key or dash
	leading := true        // the line has only indentation and dashes so far
	start := true          // a key or a value can start here
	write := func(text string) {
		s.out.WriteString(text)
		column += len(text)
	}
	for rest != "" {
		r, size := utf8.DecodeRuneInString(rest)
		next, _ := utf8.DecodeRuneInString(rest[size:])
		last := size == len(rest) || textfile.Blank(next) // of a word
		switch {
		case s.quote != 0:
			backslashEscape := s.quote == '"' && r == '\\'
			doubledQuote := s.quote == '\'' && r == '\'' && next == '\''
			if size < len(rest) && (backslashEscape || doubledQuote) {
				size++
			} else if r == s.quote {
				s.quote = 0
			}
		case textfile.Blank(r):
			after := strings.TrimLeftFunc(rest, textfile.Blank)
			blanks := rest[:len(rest)-len(after)]
			startsComment := strings.HasPrefix(after, "#") && strings.TrimFunc(blanks, textfile.Invisible) != ""
			if after == "" || startsComment {
				write(strings.Repeat(" ", utf8.RuneCountInString(blanks)) + after)
				return after
			}
			rest = after
			if !start && after[0] != ':' && (s.flow == 0 || !strings.ContainsRune(",]}", rune(after[0]))) {
				write(strings.ReplaceAll(blanks, "\t", " ")) // the parser would drop a tab
				continue
			}
			for _, r := range blanks {
				switch {
				case r == '\t':
					write(strings.Repeat(" ", s.tab-column%s.tab))
					if leading && s.flow == 0 && s.tabbed == 0 {
						s.tabbed = number
					}
				case !textfile.Invisible(r):
					write(" ")
				}
			}
			continue
		case r == '#' && column == 0:
			write(rest)
			return rest
		case column == 0 && strings.HasPrefix(rest, "--- "):
			size = len("---")
		case (r == '-' || r == '?') && leading && last:
			parent = column
		case r == ':' && last:
			start = true
		case r == ':' && s.flow > 0 && (next == '"' || next == '\''): // as in {"key":"value"}
			start = true
		case start && (r == '&' || r == '!'): // an anchor or a tag precedes the value
			if size = strings.IndexFunc(rest, func(r rune) bool { return textfile.Blank(r) || strings.ContainsRune(",]}", r) }); size < 0 {
				size = len(rest)
			}
		case (start || s.flow > 0) && (r == '[' || r == '{'):
			s.flow, start, leading = s.flow+1, true, false
		case s.flow > 0 && (r == ']' || r == '}'):
			s.flow, start = s.flow-1, false
		case s.flow > 0 && r == ',':
			start = true
		case start && s.flow == 0 && (r == '|' || r == '>') && blockStart().MatchString(rest):
			s.block, size = parent, len(rest)
			_, comment, _ = strings.Cut(rest, "#")
		default:
			if start && (r == '"' || r == '\'') {
				s.quote = r
			}
			if leading {
				parent = column
			}
			start, leading = false, false
		}
		write(rest[:size])
		rest = rest[size:]
	}
	return comment
}

// mistakes are forms of a line that the parser reports with a message that does not help.
var mistakes = []struct {
	form string // a regular expression
	what string
}{
	{`^ *(//|;)`, "a comment starts with #"},
	{`^ *[–—•−] `, "a list item must start with a plain hyphen (-)"},
	{`^[ -]*(export )?[\w-]+ *=`, "found KEY=VALUE; write KEY: VALUE"},
	{`^[ -]*[A-Za-z_][\w-]*(:[^ /]|:/[^/]|：)`, "a key needs a colon and a space after it; write KEY: VALUE"},
}

// mistakeIn returns the error for the last of the mistakes at or directly before a line, or nil.
func (d *Document) mistakeIn(text string, line int) error {
	lines := strings.Split(text, "\n")
	for seen := 0; line > 0 && line <= len(lines) && seen < 2; line-- {
		for _, m := range mistakes {
			if regexp.MustCompile(m.form).MatchString(lines[line-1]) {
				return d.errorf(line, "%s", m.what)
			}
		}
		if lines[line-1] != "" {
			seen++
		}
	}
	return nil
}
