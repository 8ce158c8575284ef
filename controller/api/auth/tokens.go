package auth

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"rcd/model"
)

// ErrBadTokens means that the text for ParseTokens is invalid. The message names the entry and the
// reason, but never contains a token.
var ErrBadTokens = errors.New("invalid RC_TOKENS")

// Tokens contains the credentials of the HTTP API and of agents, with their roles. It is immutable
// and safe for concurrent use.
type Tokens struct{ list []token }

type token struct {
	secret   string
	sum      [sha256.Size]byte
	identity Identity
}

// Identity identifies a caller.
type Identity struct {
	Role model.Role
	// Scope is the scope of request IDs and owns the submitted jobs. It does not reveal the token: for
	// a token from RC_TOKENS it is the role, a colon and 12 hexadecimal digits of the token's SHA-256.
	// All tokens for clients and administrators with one name have the same scope.
	Scope string
	// Name is the name of a token in the lease table: the submitter of its jobs, or the host of an
	// agent. It is empty for a token from RC_TOKENS, whose submitter is only claimed.
	Name string
	// Address is the IP address from which the request came, for audits, or "".
	Address string

	hash   string // SHA-256 of a token or a join code in the lease table, or ""
	listed bool   // the token is in the RC_TOKENS of this controller

	job model.JobRef // the attempt whose token the caller has, with model.RoleJob
}

// Hash returns the SHA-256 of the token or join code of who in the lease table. It is empty for
// other callers.
func Hash(who Identity) []byte { return []byte(who.hash) }

// WithHash returns who with the result of Hash on another controller.
func WithHash(who Identity, hash []byte) Identity {
	who.hash = string(hash)
	return who
}

// Named returns the identity of a token in the lease table.
func Named(t *model.Token) Identity {
	who := Identity{Role: t.Role, Scope: t.Role.String() + "=" + t.Name, Name: t.Name}
	if t.Role == model.RoleClient || t.Role == model.RoleAdmin {
		who.Scope = model.UserScope(t.Name)
	}
	return who
}

// May reports whether the caller can use the routes of a role.
func May(who Identity, role model.Role) bool {
	return who.Role == role || who.Role == model.RoleAdmin || role == model.RoleViewer && who.Role == model.RoleClient
}

// ActsFor reports whether the caller can report for a host. A token from RC_TOKENS is valid for all
// hosts.
func (who Identity) ActsFor(host string) bool {
	return May(who, model.RoleAgent) && (who.Role == model.RoleAdmin || who.Name == "" || who.Name == host)
}

// ParseTokens parses "token:role,token:role". A token may contain colons, because the last colon
// separates the role. Spaces around an entry are ignored. Empty text, empty tokens, unknown roles
// and duplicate tokens are rejected (ErrBadTokens).
func ParseTokens(text string) (Tokens, error) {
	var t Tokens
	if strings.TrimSpace(text) == "" {
		return t, fmt.Errorf("%w: no tokens; use token:role[,token:role…] with the roles client, agent, viewer, caller and admin", ErrBadTokens)
	}
	for i, entry := range strings.Split(text, ",") {
		entry = strings.TrimSpace(entry)
		cut := strings.LastIndexByte(entry, ':')
		if cut < 0 {
			return Tokens{}, fmt.Errorf("%w: entry %d has no role; use token:role", ErrBadTokens, i+1)
		}
		secret := entry[:cut]
		role, known := model.ParseRole(entry[cut+1:])
		switch {
		case secret == "":
			return Tokens{}, fmt.Errorf("%w: entry %d has an empty token", ErrBadTokens, i+1)
		case strings.ContainsAny(secret, " \t\r\n"):
			return Tokens{}, fmt.Errorf("%w: the token of entry %d contains a space, which is not possible in an HTTP header", ErrBadTokens, i+1)
		case !known || role == model.RoleController:
			return Tokens{}, fmt.Errorf("%w: entry %d has an unknown role; use client, agent, viewer, caller or admin", ErrBadTokens, i+1)
		}
		sum := sha256.Sum256([]byte(secret))
		for j, other := range t.list {
			if other.sum == sum {
				return Tokens{}, fmt.Errorf("%w: entries %d and %d have the same token; use a different token for each role", ErrBadTokens, j+1, i+1)
			}
		}
		scope := role.String() + ":" + hex.EncodeToString(sum[:])[:12]
		t.list = append(t.list, token{secret: secret, sum: sum, identity: Identity{Role: role, Scope: scope, listed: true}})
	}
	return t, nil
}

// Identify returns the identity of a token. Its duration does not depend on which token matches,
// nor on how many characters match.
func (t Tokens) Identify(secret string) (Identity, bool) {
	sum := sha256.Sum256([]byte(secret))
	var found Identity
	ok := false
	for i := range t.list {
		if subtle.ConstantTimeCompare(t.list[i].sum[:], sum[:]) == 1 {
			found, ok = t.list[i].identity, true
		}
	}
	return found, ok
}

// contains reports whether the token of an identity is in the list, with the same role.
func (t Tokens) contains(who Identity) bool {
	return slices.ContainsFunc(t.list, func(entry token) bool { return entry.identity.Scope == who.Scope })
}

// Short returns whether a token has less than minToken bytes.
func (t Tokens) Short() bool {
	return slices.ContainsFunc(t.list, func(entry token) bool { return len(entry.secret) < minToken })
}

// minToken is the minimum length of a token in bytes, unless only this machine can connect.
const minToken = 16

// Worker reports whether there is a token for agents.
func (t Tokens) Worker() bool {
	return slices.ContainsFunc(t.list, func(entry token) bool { return entry.identity.Role == model.RoleAgent })
}
