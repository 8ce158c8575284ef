// Package peruser creates a Unix account for each rc user on hosts configured with run_as:
// per-user. It must never remove an account, change one that has a home directory, or change or
// return one that it did not create.
//
// Start with Ensure in create.go. name.go derives an account from a user's identity.
package peruser
