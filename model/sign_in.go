package model

import (
	"crypto/sha256"
	"encoding/hex"
	"time"
)

// Limits on single sign-on.
const (
	// SignInLifetime is how long an rc token from single sign-on stays valid. It counts from when
	// the identity provider last vouched for the user, by issuing an OpenID Connect ID token.
	SignInLifetime = 12 * time.Hour
	MaxIssuers     = 16
	MaxPeople      = 10_000
	// MaxSignIns is the maximum number of sign-in tokens for one user name.
	MaxSignIns = 10
)

// Issuer is an OpenID Connect provider whose users can sign in.
type Issuer struct {
	Name      string `cbor:"1,keyasint"`
	URL       string `cbor:"2,keyasint"`
	Client    string `cbor:"3,keyasint"` // rc's client ID at the provider
	NameClaim string `cbor:"4,keyasint"`
	// Require lists conditions as CLAIM=VALUE. For each claim listed, a user must have one of its
	// values.
	Require []string `cbor:"5,keyasint"`
	Scopes  []string `cbor:"6,keyasint"` // beyond the standard ones
	CA      string   `cbor:"7,keyasint"` // PEM certificates; "" uses the system's
	// FixedNames is set if an administrator has declared that users cannot edit NameClaim.
	FixedNames bool `cbor:"8,keyasint"`
	// ClientSecret is public, because every user's rc sends it to the provider. It requires feature level 8.
	ClientSecret string `cbor:"9,keyasint,omitempty"`
}

// Person binds a user name to an account at an issuer. It is never deleted, because hosts keep the
// files that belong to the name.
type Person struct {
	Name string `cbor:"1,keyasint"`
	// Subject is a hash that identifies the account (see SubjectAt), or "" if the name is reserved
	// but not bound to an account.
	Subject string `cbor:"2,keyasint"`
	Issuer  string `cbor:"3,keyasint"` // the issuer's name
	// Vouched is set if an administrator assigned the name, either by binding it or by issuing an
	// earlier token for it.
	Vouched bool `cbor:"4,keyasint"`
	// Fixed is set if the name came from a provider at which users could not edit their names
	// (Issuer.FixedNames).
	Fixed   bool `cbor:"5,keyasint"`
	Blocked bool `cbor:"6,keyasint"`
	// SeenMS is the cluster time of the last sign-in or refresh, or 0.
	SeenMS int64 `cbor:"7,keyasint"`

	// History is recorded from feature level 8. It is nil until then.
	History *SignInHistory `cbor:"8,keyasint,omitempty"`
}

// SignInHistory distinguishes a person's expired tokens, which a refresh can restore, from revoked
// ones. Both lists contain token hash prefixes, oldest first.
type SignInHistory struct {
	// Renewable lists the tokens that were created or refreshed since the last revocation.
	Renewable []uint64 `cbor:"1,keyasint,omitempty"`
	Revoked   []uint64 `cbor:"2,keyasint,omitempty"`
	// EverRevoked is true after any revocation, even if the affected tokens were no longer known.
	EverRevoked bool `cbor:"3,keyasint,omitempty"`
}

// SubjectAt returns a hash that identifies an account at the issuer with this URL, without
// revealing the account.
func SubjectAt(url, subject string) string {
	sum := sha256.Sum256([]byte(url + "\x00" + subject))
	return hex.EncodeToString(sum[:])
}
