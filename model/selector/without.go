package selector

import "strings"

// Without returns the canonical text of the terms whose key drop does not select; "" if there is none.
func (s Selector) Without(drop func(key string) bool) string {
	var remaining []string
	for _, t := range s.terms {
		if !drop(t.key) {
			remaining = append(remaining, t.text)
		}
	}
	return strings.Join(remaining, ",")
}
