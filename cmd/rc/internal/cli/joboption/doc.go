// Package joboption parses and checks the values of job options, so that flags, .rc.yaml, MCP
// arguments and Slurm options accept the same. It never reads files or contacts the cluster.
//
// Start with values.go.
package joboption
