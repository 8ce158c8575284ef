package worktree

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"sync"

	"github.com/git-pkgs/gitignore"

	"rcd/internal/textfile"
)

var (
	lateComment      = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`[^\\]\s#`) })
	windowsSeparator = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(^|[^\\])\\([\pL\pN_]|$)|[^\\]\\\*\.`) })
)

// parseRcignore converts a .rcignore file to Git's syntax, preserving line numbers. It corrects
// unambiguous mistakes, and returns a warning in doubts for each line that probably matches
// nothing. Git accepts such lines silently, but here they would upload files that the user meant to
// exclude.
func parseRcignore(data []byte) (text []byte, doubts []string, err error) {
	data = []byte(textfile.UTF8(data))
	// Normalize line endings unless the file uses Unix newlines. In that case \r can be part of a
	// pattern, because macOS creates files named "Icon\r".
	if bytes.Count(data, []byte("\n")) == bytes.Count(data, []byte("\r\n")) {
		data = []byte(strings.NewReplacer("\r\r\n", "\n", "\r\n", "\n", "\r", "\n").Replace(string(data)))
	}
	for i, line := range strings.Split(string(data), "\n") {
		line = cleanPattern(strings.TrimSuffix(line, "\r"))
		if err := textfile.Check(line, i+1); err != nil {
			return nil, nil, err
		}
		if doubt := doubtAbout(line); doubt != "" {
			doubts = append(doubts, fmt.Sprintf("line %d: %q %s", i+1, line, doubt))
		}
		text = append(append(text, line...), "\r\n"...) // the matcher removes one \r
	}
	return text, doubts, nil
}

// cleanPattern drops comment lines, trims unescaped whitespace, and replaces a leading "./" with
// "/".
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

// doubtAbout explains why a pattern probably matches nothing and how to fix it. It returns "" if
// the pattern looks correct.
func doubtAbout(pattern string) string {
	switch {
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
