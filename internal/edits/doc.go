// Package edits defines the messages of rc push, which rc and an agent exchange through a copy.
//
// The client sends a Request, and the agent answers with a Response, any number of times. The
// package never touches files: workdir.Dirs.ServePush decides what may be replaced.
package edits
