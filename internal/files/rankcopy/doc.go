// Package rankcopy chooses which version of a file to use when several ranks of a multi-node job
// have the same path. Hosts, rc cp and rc fetch share this rule so that they agree on the results.
//
// Start with Copy.Replaces in copy.go.
package rankcopy
