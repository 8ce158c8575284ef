// Package envfile parses .env files. It never expands variables or runs commands, and it rejects
// ambiguous lines. Errors and warnings never quote the file, not even a variable name, because what
// looks like a name may be part of a multiline secret.
//
// Start with Read in envfile.go. value.go handles quotes and comments. token.go decides which
// variables hold tokens, and url.go which URLs contain a password.
package envfile
