package worktree

import (
	"fmt"
	"regexp"
	"strings"
	"sync"

	"github.com/git-pkgs/gitignore"

	"rcd/internal/text/textfile"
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
		if err := checkEncoding(data, line, i+1); err != nil {
			return nil, err
		}
		line = cleanPattern(strings.TrimSuffix(line, "\r"))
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
		if err := checkEncoding(data, line, i+1); err != nil {
			return err
		}
	}
	return nil
}

// gitMisreads reports whether an ignore file is UTF-16 or has a byte order mark after its start.
func gitMisreads(data []byte) bool {
	return textfile.UTF8(data) != strings.TrimPrefix(string(data), "\uFEFF")
}

// innerReturn matches a carriage return that ends a line, unlike those in "Icon\r\r" and "Icon[\r]".
var innerReturn = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\r\s*[^\s\]]`) })

// checkEncoding returns a *textfile.Error if a line may have another encoding or line ending than the
// rest of its file. UTF-8 that was appended to UTF-16 decodes as valid Chinese text.
func checkEncoding(file []byte, line string, number int) error {
	pattern := cleanPattern(line)
	if err := textfile.Check(pattern, number); err != nil {
		return err
	}
	switch {
	case textfile.IsUTF16(file) && !textfile.IsASCII(pattern):
		return &textfile.Error{Line: number, What: "the file is UTF-16 and the line is not ASCII, so it may mix encodings; retype the line, and save it as UTF-8"}
	case innerReturn().MatchString(line):
		return &textfile.Error{Line: number, What: "found a carriage return inside the line; save the file with Unix or Windows line endings"}
	}
	return nil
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
		{regexp.MustCompile(`(^|[^\\])\\([\pL\pN_]|$)|[^\\/]\\\*`), `uses \ as a path separator; use / instead`},
		{regexp.MustCompile(`[^\\/*]\\\.`), `has \ before a dot; write / for a directory, or remove the backslash`},
		{regexp.MustCompile(`^\\\*.`), "matches only names that start with *; remove the backslash, or write [*] in a name"},
		{regexp.MustCompile(`^[^/]*[^\\/]\\\[(\w-\w)+\]`), `has \ before a range; write / for a directory, or both \[ and \] in a name`},
		{regexp.MustCompile(`^["'“‘\x60]`), "matches only names with these quotes; remove them, or start the pattern with / or **/"},
		{regexp.MustCompile(`(^|[^\\])\{[^{}]*,[^{}]*\}`), `has braces, which are not expanded; write one pattern per line, or \{ in a name`},
		{regexp.MustCompile(`^[A-Za-z]:/|^~/.|^/$|//|(^|/)\.\.?(/|$)`), "matches nothing; write a path below the directory of this file, such as /data"},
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
