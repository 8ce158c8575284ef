// Package describe formats jobs, devices and cluster status as text and tables, so that the
// commands and the MCP tools use the same wording. It never sends a request.
//
// Write errors are ignored here, because table.Output records the first one for the exit code.
//
// Start with state.go.
package describe
