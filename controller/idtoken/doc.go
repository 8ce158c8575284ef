// Package idtoken verifies single sign-on ID tokens according to section 3.1.3.7 of OpenID Connect
// Core, and reads their claims. It never contacts an issuer unless a request specifies that issuer.
//
// Start with verify.go.
package idtoken
