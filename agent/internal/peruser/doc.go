// Package peruser creates a Unix account for each rc user on hosts configured with run_as:
// per-user. It must never change or remove an account, or return one that it did not create.
//
// Start with Ensure in create.go. name.go derives an account from a user's identity.
package peruser
