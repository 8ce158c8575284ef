package model

import (
	"net/url"
	"testing"
)

// isRequestPath must accept exactly the percent escapes that net/url accepts. Hosts parse a
// service's readiness path (--ready) with that package, and released versions of rc validate the
// path with it.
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
