// Package venv finds a project's virtual or conda environment and lists its packages, on Linux,
// macOS and Windows.
//
// It never runs the environment's interpreter, because a cloned repository could supply its own. It
// never returns a URL, which could contain credentials.
//
// Start with Read in read.go.
package venv
