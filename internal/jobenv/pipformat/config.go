package pipformat

import "strings"

// Setting is a key of pip.conf or pip.ini, with its value.
type Setting struct {
	Section string // without brackets; "" before the first section
	Key     string // as written
	Value   string // continuation lines are joined with "\n"
}

// Option returns the key as the name of a command-line option, such as index-url.
// Like pip, it accepts a key that begins with "--".
func (s Setting) Option() string {
	return strings.TrimPrefix(strings.ReplaceAll(strings.ToLower(s.Key), "_", "-"), "--")
}

// ParseConfig returns the settings of a configuration file in order, and skips invalid lines. As in
// pip, a line continues a value if it is indented more than the key, and only whole lines are comments.
func ParseConfig(text string) (all []Setting) {
	section, inValue, keyIndent := "", false, 0
	for line := range strings.Lines(text) {
		indent := len(line) - len(strings.TrimLeft(line, " \t"))
		line = strings.TrimSpace(line)
		switch end := strings.IndexAny(line, "=:"); {
		case line == "", line[0] == '#', line[0] == ';':
		case inValue && indent > keyIndent:
			all[len(all)-1].Value += "\n" + line
		case line[0] == '[':
			section, _, _ = strings.Cut(line[1:], "]")
			inValue = false
		case end > 0:
			all = append(all, Setting{Section: section, Key: strings.TrimSpace(line[:end]), Value: strings.TrimSpace(line[end+1:])})
			inValue, keyIndent = true, indent
		}
	}
	return all
}
