// Package idtoken verifies ID tokens by section 3.1.3.7 of OpenID Connect Core, and reads their claims. It
// contacts an issuer only for a request that names it.
package idtoken
