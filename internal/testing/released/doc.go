// Package released checks backward compatibility: programs written against a released commit must
// keep working. Its test compares the working tree with each commit listed in scripts/released:
//
//	go test ./internal/testing/released -run Released
//
// Both trees are analyzed statically, and neither is compiled or run. Public names, such as flags
// and routes, are recognized by usage rather than location, so code can move.
//
// Start with compare.go, which lists what is compared. excuses.txt lists known harmless
// differences.
package released
