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
