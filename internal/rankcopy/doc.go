// Package rankcopy decides which rank's copy of a file represents a multi-node job. Hosts, rc cp and
// rc fetch all use this rule, so that they see the same results.
//
// Start with Copy.Replaces in copy.go.
package rankcopy
