// Package pipformat parses pip's configuration files and the metadata of installed packages, so that
// rc on the user's machine and the setup on a host read them alike.
//
// The shim imports this package, so it must use only the standard library.
package pipformat
