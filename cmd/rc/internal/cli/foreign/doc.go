// Package foreign suggests rc equivalents for Slurm, kubectl and docker commands and flags. It only
// returns text: rc never runs a command that the user has not typed.
//
// This advice takes precedence over spelling suggestions, which would wrongly propose --timeout for
// --time and retire for retry.
//
// Start with Command and Flag in words.go.
package foreign
