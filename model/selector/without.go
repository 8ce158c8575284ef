package selector

import "strings"

// Without returns the selector's canonical text, omitting the terms for whose key drop returns
// true. It returns "" if no term remains.
func (s Selector) Without(drop func(key string) bool) string {
	var remaining []string
	for _, t := range s.terms {
		if !drop(t.key) {
			remaining = append(remaining, t.text)
		}
	}
	return strings.Join(remaining, ",")
}
