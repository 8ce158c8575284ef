// Package mcp implements rc mcp, a Model Context Protocol server for coding agents. Its tools share
// package job with the commands, and their responses suggest which tool to call next. Nothing but
// protocol messages may be written to stdout.
//
// Start with sdk.go, which lists the tools.
package mcp
