package admin

import (
	"fmt"
	"slices"

	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// NameWithoutTokens returns the person whose last token or join code goes if target, an ID or a name, is revoked.
// It returns "" if there is none.
func NameWithoutTokens(tokens []wire.Token, target string) string {
	name, remaining := "", map[string]bool{}
	for _, t := range tokens {
		switch {
		case t.Role == model.RoleAgent.String(), t.Role == "controller":
		case t.ID == target, t.Name == target:
			name = t.Name
		default:
			remaining[t.Name] = true
		}
	}
	if remaining[name] {
		return ""
	}
	return name
}

// NameWithOnlyCodes returns the user who loses their last token but keeps a join code if the token
// with this ID is revoked. It returns "" if there is no such user.
func NameWithOnlyCodes(tokens []wire.Token, id string) string {
	name, hasToken, hasCode := "", map[string]bool{}, map[string]bool{}
	for _, t := range tokens {
		switch {
		case !IsUserRole(t.Role):
		case t.Uses > 0:
			hasCode[t.Name] = true
		case t.ID == id:
			name = t.Name
		default:
			hasToken[t.Name] = true
		}
	}
	if hasToken[name] || !hasCode[name] {
		return ""
	}
	return name
}

// HostWithoutTokens returns the host that would have no token left if target, a token ID or name,
// were revoked. It returns "" if there is no such host. A join code does not count as a token,
// because no agent is connected with it.
func HostWithoutTokens(tokens []wire.Token, target string) string {
	host, remaining := "", map[string]bool{}
	for _, t := range tokens {
		switch {
		case t.Role != model.RoleAgent.String(), t.Uses > 0:
		case t.ID == target, t.Name == target:
			host = t.Name
		default:
			remaining[t.Name] = true
		}
	}
	if remaining[host] {
		return ""
	}
	return host
}

// MembershipWarnings returns one line for each group of a person, with the command that removes the name.
func MembershipWarnings(name string, groups []wire.Group) (warnings []string) {
	for _, g := range groups {
		if !slices.Contains(g.Members, name) {
			continue
		}
		warnings = append(warnings, fmt.Sprintf(
			"%s stays a member of %s, as does anyone who gets that name later. Remove it: rc group set %s --remove %s",
			name, g.Name, textfmt.ShellWord(g.Name), textfmt.ShellWord(name)))
	}
	return warnings
}
