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
	// Require restricts who can sign in. Each element is CLAIM=VALUE, and for every claim that
	// appears, the user's ID token must have one of the values listed for it.
	Require []string `cbor:"5,keyasint"`
	Scopes  []string `cbor:"6,keyasint"` // OAuth scopes to request besides the standard ones
	CA      string   `cbor:"7,keyasint"` // PEM certificates; "" uses the system's
	// FixedNames is set if an administrator has declared that users cannot change their own name at
	// the provider, that is, the value of the ID token claim that NameClaim selects.
	FixedNames bool `cbor:"8,keyasint"`
	// ClientSecret is the OAuth client secret. It is not confidential, because every user's rc
	// client sends it to the provider. It requires feature level 8.
	ClientSecret string `cbor:"9,keyasint,omitempty"`
}

// Person links an rc user name to an account at an identity provider (Issuer). The record is never
// deleted, because hosts keep the files that belong to the name.
type Person struct {
	Name string `cbor:"1,keyasint"`
	// Subject is a hash that identifies the account (see SubjectAt), or "" if the name is reserved
	// but not bound to an account.
	Subject string `cbor:"2,keyasint"`
	Issuer  string `cbor:"3,keyasint"` // the issuer's name
	// Vouched is set if an administrator has confirmed that the name belongs to this person, either
	// by linking it to the account or by having issued a token for the name earlier.
	Vouched bool `cbor:"4,keyasint"`
	// Fixed is set if the name came from a provider at which users could not edit their names
	// (Issuer.FixedNames).
	Fixed   bool `cbor:"5,keyasint"`
	Blocked bool `cbor:"6,keyasint"`
	// SeenMS is the cluster time of the last sign-in or refresh, or 0.
	SeenMS int64 `cbor:"7,keyasint"`

	// History tracks which of the person's tokens can be renewed. It is nil until the cluster
	// reaches feature level 8.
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
