// Package fetch downloads a job's results to where a local run would have written them.
//
// It must never destroy the user's work or trust a file name sent by a host. A fetch lists the
// results (fetch.go), downloads the new ones to a staging directory (choose.go), and inspects the
// local files (observe.go). Package fetchplan then chooses an action for each path, and apply.go
// executes the plan.
//
// Start with DESIGN.md, and then transfer.bring.
package fetch
