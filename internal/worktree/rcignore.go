package worktree

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/git-pkgs/gitignore"

	"rcd/internal/textfile"
)

var (
	lateComment      = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`[^\\]\s#`) })
	windowsSeparator = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(^|[^\\])\\([\pL\pN_]|$)|[^\\]\\\*\.`) })
)

// parseRcignore returns the patterns of a .rcignore file in the syntax of git, each on its original line. It
// corrects what can have only one meaning, and returns a doubt for each line that probably matches nothing. Git
// accepts such lines silently, but here they would send files that the user has excluded.
func parseRcignore(data []byte) (text []byte, doubts []string, err error) {
	if data, err = textfile.UTF8(data); err != nil {
		return nil, nil, err
	}
	// Between the line ends of Unix, \r is part of a pattern: macOS has files named "Icon\r".
	if bytes.Count(data, []byte("\n")) == bytes.Count(data, []byte("\r\n")) {
		data = []byte(strings.NewReplacer("\r\r\n", "\n", "\r\n", "\n", "\r", "\n").Replace(string(data)))
	}
	for i, line := range strings.Split(string(data), "\n") {
		line = cleanPattern(strings.TrimSuffix(line, "\r"))
		if doubt := doubtAbout(line); doubt != "" {
			doubts = append(doubts, fmt.Sprintf("line %d: %q %s", i+1, line, doubt))
		}
		text = append(append(text, line...), "\r\n"...) // the matcher removes one \r
	}
	return text, doubts, nil
}

// cleanPattern removes comments and blanks that no backslash protects, and replaces "./" at the start by "/".
func cleanPattern(line string) string {
	blank := func(r rune) bool { return r != '\r' && textfile.Blank(r) }
	line = strings.TrimLeftFunc(line, blank)
	if strings.HasPrefix(line, "#") {
		return ""
	}
	if short := strings.TrimRightFunc(line, blank); !strings.HasSuffix(short, `\`) {
		line = short
	}
	sign := ""
	if rest, ok := strings.CutPrefix(line, "!"); ok {
		sign, line = "!", strings.TrimLeftFunc(rest, blank)
	}
	if strings.HasPrefix(line, "./") {
		line = line[1:]
	}
	return sign + line
}

// doubtAbout returns why a pattern probably matches nothing, and the next step, or "".
func doubtAbout(pattern string) string {
	switch {
	case !utf8.ValidString(pattern):
		return "is not UTF-8; save the file as UTF-8"
	case lateComment().MatchString(pattern):
		return "is one pattern; put a comment on its own line"
	case windowsSeparator().MatchString(pattern):
		return `uses \ as a path separator; use / instead`
	case strings.IndexAny(strings.TrimPrefix(pattern, "!"), `"'“‘`) == 0:
		return "matches only names with these quotes; remove them"
	}
	m := gitignore.New("")
	m.AddPatterns([]byte(pattern), "")
	if errs := m.Errors(); len(errs) > 0 {
		return fmt.Sprintf("matches nothing (%s); correct it", errs[0].Message)
	}
	return ""
}
