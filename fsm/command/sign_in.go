package command

import "rcd/model"

// The refusals of a sign-in or a binding.
const (
	NameTaken     Code = "name_taken"
	SignInBlocked Code = "sign_in_blocked"
)

// IssuerSet creates or replaces an issuer.
type IssuerSet struct {
	Issuer model.Issuer `cbor:"1,keyasint"`
}

// IssuerRemove deletes an issuer and its tokens. Its people keep their names.
type IssuerRemove struct {
	Name string `cbor:"1,keyasint"`
}

// SignIn creates or extends a token, after the leader has verified an ID token. It can be repeated.
type SignIn struct {
	Name    string   `cbor:"1,keyasint"` // as the issuer states it now
	Issuer  string   `cbor:"2,keyasint"`
	Subject string   `cbor:"3,keyasint"` // see model.SubjectAt
	Hash    []byte   `cbor:"4,keyasint"` // SHA-256 of the secret
	Earlier []byte   `cbor:"5,keyasint"` // SHA-256 of a token that the person has shown, or empty
	TTLMS   int64    `cbor:"6,keyasint"`
	Claims  []string `cbor:"7,keyasint"` // those of groups that the person has
	// Refresh is true if the client already had this token, instead of generating a new secret.
	Refresh bool `cbor:"8,keyasint,omitempty"`
}

// PersonSet changes the binding of a name.
type PersonSet struct {
	Name string `cbor:"1,keyasint"`
	// Issuer and Subject bind the name, unless they are "". Replace permits that if either has another binding.
	Issuer  string `cbor:"2,keyasint"`
	Subject string `cbor:"3,keyasint"`
	Replace bool   `cbor:"4,keyasint"`
	Vouch   bool   `cbor:"5,keyasint"`
	Unblock bool   `cbor:"6,keyasint"`
	// SameUser permits binding a name that was revoked.
	SameUser bool `cbor:"7,keyasint,omitempty"`
}

// TokenUse records that tokens were used today.
type TokenUse struct {
	Tokens []uint64 `cbor:"1,keyasint"` // their numbers, sorted
}
