// Package base provides earlier builds for compatibility tests: the oldest supported commit
// (scripts/compat-base) and each release (scripts/released).
//
// Start with Each, Previous, Released and Programs.
package base
