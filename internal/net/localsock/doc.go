// Package localsock provides Unix sockets in data directories, for commands on the same machine.
//
// It must never give access to other users than root and the one that runs the server.
package localsock
