// Package fetch downloads a job's results to where a local run would have written them.
//
// It must never destroy the user's work, and trusts no name that a host sends. A fetch lists the
// results (fetch.go), downloads the new ones (choose.go) to a staging directory, and inspects the
// local files (observe.go). Package fetchplan then decides about each path, and apply.go carries
// that out.
//
// Start with DESIGN.md, and then transfer.bring.
package fetch
