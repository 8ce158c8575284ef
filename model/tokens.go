package model

import (
	"strconv"
	"strings"
)

// Role determines what a credential permits.
type Role uint8

// The roles are persisted: append only. Zero is not a role.
const (
	RoleClient     Role = 1 // submits jobs and changes its own
	RoleAgent      Role = 2 // reports for one host, or with a token from RC_TOKENS for all
	RoleViewer     Role = 3 // reads everything except secrets
	RoleAdmin      Role = 4 // everything
	RoleController Role = 5 // only joins the cluster
	RoleJob        Role = 6 // of the token of a job; no other token can have it
	RoleCaller     Role = 7 // only logs in and calls services
)

var roles = [...]string{"", "client", "agent", "viewer", "admin", "controller", "job", "caller"}

// String returns the name in the API and in RC_TOKENS.
func (r Role) String() string { return word(roles[:], uint8(r)) }

// IsUser reports whether tokens with this role are named after a user, who can be a person or a
// program, rather than after a machine.
func (r Role) IsUser() bool {
	return r == RoleClient || r == RoleViewer || r == RoleAdmin || r == RoleCaller
}

// ParseRole parses the name of a role that a Token can have. "worker" is the ancestor's name of an agent.
func ParseRole(s string) (Role, bool) {
	if s = strings.ToLower(s); s == "worker" {
		return RoleAgent, true
	}
	for i, w := range roles {
		if w == s && i > 0 && Role(i) != RoleJob {
			return Role(i), true
		}
	}
	return 0, false
}

// Token is a row of the table of credentials: a token, or a join code that can be exchanged for
// tokens. The secret itself is never sent to a controller before its first use, and never stored.
type Token struct {
	Number uint64 `cbor:"1,keyasint"`
	Hash   []byte `cbor:"2,keyasint"` // SHA-256 of the secret
	// Name is the owner of the jobs that are submitted with the token, or the host of an agent.
	// Several tokens can have the same name.
	Name            string `cbor:"3,keyasint"`
	Role            Role   `cbor:"4,keyasint"`
	CreatedAtMS     int64  `cbor:"5,keyasint"` // cluster time, for display only
	CreatedUptimeMS int64  `cbor:"6,keyasint"`
	ExpiryUptimeMS  int64  `cbor:"7,keyasint"` // 0: never
	By              string `cbor:"8,keyasint"` // name of the administrator, for display

	// Uses is how often a join code can still be exchanged. 0: the row is a token.
	Uses uint32 `cbor:"9,keyasint,omitempty"`
	// TTLMS is the lifetime of the tokens that a join code yields; 0: unlimited.
	TTLMS int64 `cbor:"10,keyasint,omitempty"`
	// Code is the hash of the join code that the token was exchanged for, or empty.
	Code []byte `cbor:"11,keyasint,omitempty"`

	// Issuer is the name of the issuer whose sign-in has created the token, or "".
	Issuer string `cbor:"991,keyasint,omitempty"`
	// UsedDay is the day of its last use, since 1970-01-01 UTC; 0: none is recorded.
	UsedDay int64 `cbor:"992,keyasint,omitempty"`
}

// ID returns the public ID.
func (t *Token) ID() string { return TokenID(t.Number) }

// Expired reports whether the lifetime has ended at this uptime.
func (t *Token) Expired(uptimeMS int64) bool {
	return t.ExpiryUptimeMS != 0 && t.ExpiryUptimeMS <= uptimeMS
}

// TokenID returns the public ID of token or join code number n, such as "t-12".
func TokenID(n uint64) string { return "t-" + strconv.FormatUint(n, 10) }

// ParseTokenID returns the number in the ID of a token.
func ParseTokenID(id string) (uint64, bool) { return parseID(id, "t-") }
