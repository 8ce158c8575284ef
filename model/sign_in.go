package model

import (
	"crypto/sha256"
	"encoding/hex"
	"time"
)

// Limits of the sign-in.
const (
	// SignInLifetime is how long a token lasts from the issue of its last ID token.
	SignInLifetime = 12 * time.Hour
	MaxIssuers     = 16
	MaxPeople      = 10_000
	// MaxSignIns limits the signed-in tokens of one name.
	MaxSignIns = 10
)

// Issuer is a provider of OpenID Connect whose people can sign in.
type Issuer struct {
	Name      string `cbor:"1,keyasint"`
	URL       string `cbor:"2,keyasint"`
	Client    string `cbor:"3,keyasint"` // the ID of rc at the provider
	NameClaim string `cbor:"4,keyasint"`
	// Require has conditions as CLAIM=VALUE. A person needs one of the values of each claim.
	Require []string `cbor:"5,keyasint"`
	Scopes  []string `cbor:"6,keyasint"` // beyond the standard ones
	CA      string   `cbor:"7,keyasint"` // certificates in PEM; "": those of the system
	// FixedNames: an administrator has declared that people cannot edit NameClaim.
	FixedNames bool `cbor:"8,keyasint"`
	// ClientSecret is public, because every user's rc sends it to the provider. It requires feature level 8.
	ClientSecret string `cbor:"9,keyasint,omitempty"`
}

// Person binds a name to an account at an issuer. Rows are never deleted, because hosts keep the files of a name.
type Person struct {
	Name string `cbor:"1,keyasint"`
	// Subject is the result of SubjectAt. "": the name is only taken.
	Subject string `cbor:"2,keyasint"`
	Issuer  string `cbor:"3,keyasint"` // its name
	// Vouched: an administrator has given the name, by a binding or by an earlier token.
	Vouched bool `cbor:"4,keyasint"`
	// Fixed: the issuer has stated the name while it had FixedNames.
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

// SubjectAt identifies an account at the issuer with a URL, without revealing it.
func SubjectAt(url, subject string) string {
	sum := sha256.Sum256([]byte(url + "\x00" + subject))
	return hex.EncodeToString(sum[:])
}
