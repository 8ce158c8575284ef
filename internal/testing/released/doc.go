// Package released checks that programs which were written against a released commit keep working. Its
// test compares the working tree with each commit in scripts/released:
//
//	go test ./internal/testing/released -run Released
//
// Both trees are read in the same way, and neither is compiled or run. Each kind of name is found by
// how the code uses it, never by its file or its package, so code can move. Start with compare.go,
// which lists the kinds. excuses.txt lists the differences that break no program.
package released
