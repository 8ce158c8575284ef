package diff

import (
	"bytes"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"rcd/internal/files/worktree"
)

// setsSecret reports whether a file is one for credentials, or is like secrets.yaml and sets one of the secrets.
func (p *patcher) setsSecret(name string, text []byte) bool {
	if worktree.UsuallySecret(name) || bytes.Contains(text, []byte("PRIVATE KEY-----")) {
		return true
	}
	if base := strings.ToLower(path.Base(name)); !strings.Contains(base, "env") && !strings.Contains(base, "secret") {
		return false
	}
	return slices.ContainsFunc(p.secrets, func(secret string) bool {
		return regexp.MustCompile(`(?im)^\W*(export\s+)?` + regexp.QuoteMeta(secret) + `["']?\s*[=:]`).Match(text)
	})
}

// secretPatterns have what precedes a secret as their first group, and what follows it as the second.
var secretPatterns = sync.OnceValue(func() []*regexp.Regexp {
	const name = `(?i:(?:token|secret|passw(?:or)?d|(?:api|access|secret|private)[_-]?key)["']?[ \t]*[=:][ \t]*)`
	return []*regexp.Regexp{
		regexp.MustCompile(`(://[^\s/:@]*:)[^\s/]+(@)`),                                                  // the password in a URL
		regexp.MustCompile(`(://)[^\s/:@]{16,}(@)`),                                                      // a token in place of its user
		regexp.MustCompile(`(` + name + `["'])[^\s"'<\[{$][^\s"']{7,}(["'])`),                            // not <|endoftext|>, and no placeholder
		regexp.MustCompile(`(` + name + `)(?:[\w+/=-]{7,}\d[\w+/=-]*|[\w+/=-]*\d[\w+/=-]{7,})([\s&]|$)`), // with a digit, unlike most code
		regexp.MustCompile(`(\b)(?:(?:hf_|gh[pousr]_|AKIA)[A-Za-z0-9]{16,}|(?:sk-|github_pat_|glpat-|xox[bp]-)[\w-]{20,})(\b)`),
	}
})

// hideSecrets replaces what looks like a password or a token.
func hideSecrets(text string) string {
	for _, pattern := range secretPatterns() {
		text = pattern.ReplaceAllString(text, "${1}***${2}")
	}
	return text
}
