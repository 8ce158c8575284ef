package envfile

import (
	"regexp"
	"strings"
	"sync"
)

// PasswordURL is the start of a URL with a password. It ends before a query, a placeholder or a
// character that a shell would interpret, unless that precedes the password.
type PasswordURL struct {
	Before, Password, After string
}

// Text returns the URL as it was written.
func (u PasswordURL) Text() string { return u.Before + u.Password + u.After }

// blank stands for each byte of a placeholder. No argument or variable can contain it.
const blank = "\x00"

// placeholder matches what a shell, a job array or a format string replaces later. It excludes @,
// so that a JSON object or a command substitution cannot hide a whole URL.
var placeholder = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\$?\{+[^{}@]*\}+|\$\([^()@]*\)|\$\w+|` + "`[^`@]*`" + `|%(?:\(\w+\))?s|["']\+[^@+]*\+["']`)
})

// passwordPlaces match a URL whose password follows the user name, is a parameter, or replaces the
// user name. Database drivers accept unescaped characters such as / and @ in the first form.
var passwordPlaces = sync.OnceValue(func() []*regexp.Regexp {
	return []*regexp.Regexp{
		regexp.MustCompile(`^(://[^\s:/?#\[,]*:)([^\s@]*(?:@[^\s@/?,]+)*)(@[\w.:/%~+-]*)`),
		regexp.MustCompile(`^(://[^\s"',]*?[?&;](?i:password|passwd|pwd)=)([^\s&;"']*)()`),
		regexp.MustCompile(`^(://)([\w-]+)((?::|:x-oauth-basic)?@[\w.:/%~+-]*)`),
	}
})

// notPassword matches what can stand in the place of a password: nothing but placeholders or
// asterisks, GitHub's filler after a token, or the rest of a URL that has an @ after its port or in
// its Windows path.
var notPassword = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[\x00"'\\*]*$|^x-oauth-basic$|^(?:\d{1,5}|["']?\x00+)[/?,;"']|^\\|^/\w+/`)
})

// PasswordURLs returns the URLs in a text that contain a password, in their order.
func PasswordURLs(text string) (urls []PasswordURL) {
	if !strings.Contains(text, "://") {
		return nil
	}
	blanked := placeholder().ReplaceAllStringFunc(text, func(found string) string { return strings.Repeat(blank, len(found)) })
	for at := range len(blanked) {
		if !strings.HasPrefix(blanked[at:], "://") {
			continue
		}
		const inScheme = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+_"
		start := len(strings.TrimRight(blanked[:at], inScheme))
		for _, place := range passwordPlaces() {
			parts := place.FindStringSubmatch(blanked[at:])
			if parts == nil || notPassword().MatchString(parts[2]) {
				continue
			}
			isImageTag := strings.HasPrefix(parts[3], "@sha256:")
			isRepository := strings.HasPrefix(parts[1], "://git@") // as in git@host:team/repo@v1
			isUserName := parts[1] == "://" && (!strings.Contains(text[start:at], "http") || !isRandom(parts[2]))
			if isImageTag || isRepository || isUserName {
				continue
			}
			from := at + len(parts[1])
			to := from + len(parts[2])
			urls = append(urls, PasswordURL{text[start:from], text[from:to], text[to : to+len(parts[3])]})
		}
	}
	return urls
}
