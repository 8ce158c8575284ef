package wire

import "time"

// CodeIssuerUnavailable means that the leader has no valid response from the OpenID Connect
// provider.
const CodeIssuerUnavailable = "issuer_unavailable"

// CodeAccessTokenNeeded means that the OpenID Connect ID token lacks a claim that rc needs. Repeat
// the sign-in with SignInRequest.AccessToken set.
const CodeAccessTokenNeeded = "access_token_needed"

// Provider is the response to GET /v1/sign-in/{id}: what a client needs to get an ID token.
type Provider struct {
	URL    string   `json:"url"`
	Client string   `json:"client"`           // the OAuth client ID, which must be that of a public client
	Scopes []string `json:"scopes,omitempty"` // in addition to openid, profile, email and offline_access
	CA     string   `json:"ca,omitempty"`     // PEM certificates; if omitted, the system's are used
	// ClientSecret is for providers that require one even from public clients. It is not confidential.
	ClientSecret string `json:"client_secret,omitempty"`
}

// IssuerRequest is the body of PUT /v1/issuers/{id}.
type IssuerRequest struct {
	Provider
	NameClaim string `json:"name_claim"`
	// Require lists conditions of the form CLAIM=VALUE. For each claim that is listed, a user must
	// have one of the listed values.
	Require []string `json:"require"`
	// FixedNames declares that people cannot edit the claim from which rc takes their user name
	// (NameClaim).
	FixedNames bool `json:"fixed_names,omitempty"`
}

// Issuer is an OpenID Connect provider whose users can sign in.
type Issuer struct {
	Name string `json:"name"`
	IssuerRequest
	Link string `json:"link"` // the link that users pass to rc login; it contains no secret
}

// SignInRequest is the body of POST /v1/sign-in/{id}.
type SignInRequest struct {
	Hash        string `json:"hash"` // SHA-256 of the secret of the token to create or extend
	IDToken     string `json:"id_token"`
	AccessToken string `json:"access_token,omitempty"` // for UserInfo; send it only after access_token_needed
	// EarlierToken is an existing rc token, which proves that a name already in use belongs to this
	// person.
	EarlierToken string `json:"earlier_token,omitempty"`
	Refresh      bool   `json:"refresh,omitempty"` // set when extending a token; rc audit omits such requests
	Name         string `json:"name,omitempty"`    // if set, the sign-in is rejected unless it yields this user name
}

// SignedIn is the response to POST /v1/sign-in/{id}.
type SignedIn struct {
	Name       string   `json:"name"`
	TTLSeconds int64    `json:"ttl_seconds"`
	Addresses  []string `json:"addresses"`
}

// Access says whether a person can currently use the cluster by signing in.
type Access string

// The values of Access.
const (
	AccessActive  Access = "active"
	AccessLapsed  Access = "lapsed" // no token is valid: the person has left, or has not used rc for 12 hours
	AccessBlocked Access = "blocked"
)

// Person is an rc user name that is bound to an account at an OpenID Connect provider.
type Person struct {
	Name   string `json:"name"`
	Issuer string `json:"issuer"`
	Access Access `json:"access"`
	// Confirmed is set if hosts with "run_as: submitter" may run this person's jobs in the Unix
	// account of the same name.
	Confirmed bool       `json:"confirmed"`
	SeenAt    *time.Time `json:"seen_at,omitempty"` // the last sign-in or refresh
	Jobs      []string   `json:"jobs"`              // unfinished jobs
	Services  []string   `json:"services"`
}

// PersonRequest is the body of PATCH /v1/people/{id}.
type PersonRequest struct {
	// Issuer and Subject (the sub claim) identify the account at the OpenID Connect provider to
	// link the rc user name to. Replace allows this even if the name is already linked to another
	// account, or the account to another name.
	Issuer  string `json:"issuer,omitempty"`
	Subject string `json:"subject,omitempty"`
	Replace bool   `json:"replace,omitempty"`
	Confirm bool   `json:"confirm,omitempty"` // sets Person.Confirmed
	Unblock bool   `json:"unblock,omitempty"`
	// SameUser confirms that the account belongs to the user who had this name before. A name that
	// was revoked is otherwise refused with name_revoked.
	SameUser bool `json:"same_user,omitempty"`
}
