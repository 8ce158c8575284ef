package worktree

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"unicode"

	"github.com/git-pkgs/gitignore"

	"rcd/internal/textfile"
)

// parseRcignore converts a .rcignore file to Git's syntax, preserving line numbers. It corrects
// unambiguous mistakes, and returns a *textfile.Error for a line that cannot work. Git accepts such
// lines silently, but here they would upload files that the user meant to exclude.
func parseRcignore(data []byte) (text []byte, err error) {
	source := strings.TrimSuffix(textfile.UTF8(data), "\x1a")
	// Normalize line endings unless the file uses Unix newlines. In that case \r can be part of a
	// pattern, because macOS creates files named "Icon\r".
	if strings.Count(source, "\n") == strings.Count(source, "\r\n") {
		source = textfile.Decode(data)
	}
	for i, line := range strings.Split(source, "\n") {
		line = cleanPattern(strings.TrimSuffix(line, "\r"))
		if err := checkEncoding(data, line, i+1); err != nil {
			return nil, err
		}
		if mistake := mistakeIn(line); mistake != "" {
			return nil, &textfile.Error{Line: i + 1, What: fmt.Sprintf("%.80q %s", line, mistake)}
		}
		text = append(append(text, line...), "\r\n"...) // the matcher removes one \r
	}
	return text, nil
}

// checkGitignore applies checkEncoding to a .gitignore file. Its syntax is left to Git.
func checkGitignore(data []byte) error {
	for i, line := range strings.Split(textfile.UTF8(data), "\n") {
		if err := checkEncoding(data, cleanPattern(line), i+1); err != nil {
			return err
		}
	}
	return nil
}

// checkEncoding returns a *textfile.Error if a pattern of a file may be in another encoding than the
// start of the file. UTF-8 that was appended to UTF-16 decodes as valid Chinese text.
func checkEncoding(file []byte, pattern string, line int) error {
	if textfile.IsUTF16(file) && strings.ContainsFunc(pattern, func(r rune) bool { return r > unicode.MaxASCII }) {
		return &textfile.Error{Line: line, What: "the file is UTF-16 and the line is not ASCII, so it may mix encodings; check the line, and save it as UTF-8"}
	}
	return textfile.Check(pattern, line)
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

type mistake struct {
	form *regexp.Regexp
	what string
}

// mistakes are the forms of a pattern that do not match what they appear to. A file that really has such
// a name can still be listed, and Pattern does so.
var mistakes = sync.OnceValue(func() []mistake {
	return []mistake{
		{regexp.MustCompile(`[^\\][\s\pZ]#`), `is one pattern; put a comment on its own line, or write \# in a name`},
		{regexp.MustCompile(`(^|[^\\])\\([\pL\pN_]|$)|[^\\/]\\\*|[^\\/*]\\\.`), `uses \ as a path separator; use / instead`},
		{regexp.MustCompile(`^["'“‘]`), "matches only names with these quotes; remove them, or start the pattern with / or **/"},
		{regexp.MustCompile(`(^|[^\\])\{[^{}]*,[^{}]*\}`), `has braces, which are not expanded; write one pattern per line, or \{ in a name`},
		{regexp.MustCompile(`^[A-Za-z]:/|^/$|//|(^|/)\.\.?(/|$)`), "matches nothing; write a path below the directory of this file, such as /data"},
		{regexp.MustCompile(`\r[^\r\]]`), "contains a carriage return; use one kind of line ending"},
	}
})

// mistakeIn explains why a pattern cannot work and how to fix it, or returns "".
func mistakeIn(pattern string) string {
	if pattern == "" {
		return ""
	}
	for _, m := range mistakes() {
		if m.form.MatchString(strings.TrimPrefix(pattern, "!")) {
			return m.what
		}
	}
	m := gitignore.New("")
	m.AddPatterns([]byte(pattern), "")
	if errs := m.Errors(); len(errs) > 0 {
		return fmt.Sprintf("matches nothing (%s); correct it", errs[0].Message)
	}
	return ""
}
