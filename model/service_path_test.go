package model

import (
	"net/url"
	"testing"
)

// Hosts parse the ready path with net/url, and released versions validate it with that package, so
// validation must accept the same escapes.
func TestAReadyPathHasTheEscapesThatPackageURLAccepts(t *testing.T) {
	for a := '!'; a <= '~'; a++ {
		for b := '!'; b <= '~'; b++ {
			pair := string([]rune{a, b})
			for _, path := range []string{"/" + pair, "/%" + pair, "/%20?x=%" + pair + "0"} {
				if _, err := url.PathUnescape(path); isRequestPath(path) != (err == nil) {
					t.Fatalf("%q: accepted is %v, but package url reports %v", path, isRequestPath(path), err)
				}
			}
		}
	}
}
