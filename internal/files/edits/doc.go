// Package edits defines the messages that rc push exchanges with an agent through a file transfer
// job. It never touches files: workdir.Dirs.ServePush decides what may be replaced.
//
// Start with Request. The client sends any number of requests, and the agent answers each with a
// Response.
package edits
