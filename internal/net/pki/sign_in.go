package pki

import "strings"

// issuerMark precedes the name of an issuer, where other invitations have a secret.
const issuerMark = "issuer="

// SignInLink returns the invitation to sign in at an issuer.
func SignInLink(pin Pin, addresses []string, issuer string) Invitation {
	return Invitation{Pin: pin, Addresses: addresses, Code: issuerMark + issuer}
}

// Issuer returns the name in a result of SignInLink, or false.
func (v Invitation) Issuer() (string, bool) { return strings.CutPrefix(v.Code, issuerMark) }
