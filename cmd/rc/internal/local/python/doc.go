// Package python reads a local Python project: its dependency files, its Python version and its
// installed packages.
//
// The project is untrusted, because it may be a freshly cloned repository. This package only reads
// files, and never runs an interpreter or an installer.
//
// For rc init, start with Propose in propose.go. For a submission, start with packages.go.
// version.go chooses the Python version for both.
package python
