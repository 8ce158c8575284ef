// Package localpath resolves paths on the user's machine, and relates them to each other, to their
// repository and to the home directory. It only inspects the file system, and never runs git.
package localpath
