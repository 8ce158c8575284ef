package admin

import (
	"strings"
	"time"

	"rcd/model"
	"rcd/wire"
)

// IsUserRole reports whether tokens with the named role belong to a user rather than a machine.
func IsUserRole(role string) bool {
	r, _ := model.ParseRole(role)
	return r.IsUser()
}

// UseOfName returns a clause that says who already has a user name, or "" if nobody can use it. It
// ignores case, as the user databases of some hosts do.
func UseOfName(name string, tokens []wire.Token, people []wire.Person, now time.Time) string {
	for _, p := range people {
		if strings.EqualFold(p.Name, name) && p.Access != wire.AccessBlocked {
			return p.Name + " already signs in with single sign-on"
		}
	}
	for _, t := range tokens {
		expired := t.ExpiresAt != nil && !t.ExpiresAt.After(now)
		if expired || !IsUserRole(t.Role) || !strings.EqualFold(t.Name, name) {
			continue
		}
		if t.Uses > 0 {
			return t.Name + " already has the join code " + t.ID
		}
		return t.Name + " already has the token " + t.ID
	}
	return ""
}
