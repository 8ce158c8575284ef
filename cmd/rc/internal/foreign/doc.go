// Package foreign translates the commands and flags of Slurm, kubectl and docker into advice for rc.
//
// The advice goes before a suggestion by spelling, which would answer --time with --timeout and retry with
// retire. The package only returns texts: rc never runs a command that the user has not typed.
package foreign
