package envfile

import (
	"regexp"
	"strings"
	"sync"
	"unicode"

	"rcd/internal/auth/mask"
)

const (
	// minTokenBytes is the length of the shortest keys that services issue.
	minTokenBytes = 16
	// minRandomBytes is lower, because parts of a short key or a UUID can be readable by chance.
	minRandomBytes = 12
	// minRandomPart exceeds the abbreviations in the names of models and layers, such as "w4a16".
	minRandomPart = 8
)

// readablePart matches a word, several words in camel case, a number or a timestamp. A word can
// have a short suffix, as in "imagenet21k".
var readablePart = sync.OnceValue(func() *regexp.Regexp {
	const (
		words  = `[a-z]{0,23}(?:[A-Z][a-z]{2,22})*[A-Z]{0,4}|[A-Z]{1,23}`
		number = `\d{1,14}|\d{8}T\d{4,6}Z?`
	)
	return regexp.MustCompile(`^(?:(?:` + words + `)(?:\d{1,4}[A-Za-z]?)?|` + number + `)$`)
})

// unpronounceable matches more consecutive consonants than words have.
var unpronounceable = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?i)[b-df-hj-np-tv-xz]{7}`) })

// pathStart matches the first directory of a path. A slash alone proves nothing, because base64
// contains slashes.
var pathStart = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:~\w*|\.[a-z.]*|[A-Za-z]:|(?:s3|gs|hf):|/[a-z]{1,3}\d?|\d{4}|(?:/[A-Za-z]|[a-z])[a-z]{2}[a-z0-9_.-]*)[/\\]`)
})

// pathEnd matches a file name with an extension, after a directory. Base64 contains no period.
var pathEnd = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`/[^/]*\.[a-z][a-z0-9]{0,10}$`) })

// IsToken reports whether an environment variable holds a token: its name is usual for a secret,
// and its value is long and looks random. Words, numbers and paths are not tokens, because commands
// and logs contain them for ordinary reasons.
func IsToken(name, value string) bool { return mask.IsSecretName(name) && isRandom(value) }

// LooksLikeToken is IsToken for a value that is known to be secret, whatever its name. It is also
// true for a URL whose password is such a value.
func LooksLikeToken(value string) bool {
	if urls := PasswordURLs(value); len(urls) > 0 {
		value = urls[0].Password
	}
	return isRandom(value)
}

func isRandom(value string) bool {
	value = strings.TrimSpace(value)
	if len(value) < minTokenBytes {
		return false
	}
	if pathStart().MatchString(value) || pathEnd().MatchString(value) {
		return false
	}
	random, longest := 0, 0
	for part := range strings.FieldsFuncSeq(value, separatesWords) {
		if !readablePart().MatchString(part) || unpronounceable().MatchString(part) {
			random, longest = random+len(part), max(longest, len(part))
		}
	}
	return random >= minRandomBytes && longest >= minRandomPart
}

// separatesWords reports whether r can stand between the words of a name, or around those of a
// placeholder such as <|endoftext|>.
func separatesWords(r rune) bool {
	return r > unicode.MaxASCII || unicode.IsSpace(r) || strings.ContainsRune(`_-./\:,=<>|[]{}()`, r)
}
