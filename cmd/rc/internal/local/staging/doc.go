// Package staging provides the file operations with which a fetch changes a local directory: a
// locked staging directory for downloads, moves into place, and the names that are reserved for rc.
//
// It must never write through a symlink, because a cloned repository or a job can create one. It
// does not decide which files to replace; package fetchplan does.
//
// Start with stage.go and target.go.
package staging
