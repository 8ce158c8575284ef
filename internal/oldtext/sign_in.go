package oldtext

import "strings"

// LacksClaim reports whether a 0.7.0 controller refused a sign-in because the ID token lacks a
// claim. Later versions respond with wire.CodeAccessTokenNeeded.
func LacksClaim(message string) bool {
	const refused = "the ID token was refused: "
	return strings.HasPrefix(message, refused+"it lacks a claim,") ||
		strings.HasPrefix(message, refused+"the issuer has left out the claim ")
}
