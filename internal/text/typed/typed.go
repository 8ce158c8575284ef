package typed

import (
	"fmt"
	"strings"
)

// Bool parses true, yes, on or 1, and false, no, off or 0. The letters t, y, f and n are short forms.
func Bool(text string) (bool, error) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	case "false", "f", "no", "n", "off", "0":
		return false, nil
	}
	return false, fmt.Errorf("%.40q is not a boolean; use true, false, yes or no", text)
}

// cutWhile splits text before the first character that is not in the class.
func cutWhile(text string, class func(rune) bool) (run, rest string) {
	rest = strings.TrimLeftFunc(text, class)
	return text[:len(text)-len(rest)], rest
}

func isDigit(r rune) bool { return r >= '0' && r <= '9' }

// NameKey returns the same text for spellings of a name that consists of digits and dots, and differ only in
// leading zeros: 01 and 1, or 2.03 and 2.3. Other names stay as they are, because 1.10 is not 1.1, and 1E1 is
// not 10. Log entries depend on it: a change needs a new feature level.
func NameKey(name string) string {
	name = strings.TrimSpace(name)
	if strings.Trim(name, "0123456789.") != "" {
		return name
	}
	parts := strings.Split(name, ".")
	for i, part := range parts {
		if part != "" {
			parts[i] = strings.TrimLeft(part[:len(part)-1], "0") + part[len(part)-1:]
		}
	}
	return strings.Join(parts, ".")
}
