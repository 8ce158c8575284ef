// Package peruser creates a Unix account for each rc user on hosts configured with run_as:
// per-user. It must never remove an account, move a home directory that exists, undo an operator's
// change of an expiry date that rc set, or change or return an account that it did not create.
//
// Start with Ensure in create.go. name.go derives an account from a user's identity. expire.go
// prevents direct logins.
package peruser
