// Package tiers runs the project's tests in the three tiers defined by scripts/tiers. For each
// tier, ./scripts/test builds the binaries, runs the tests, and prints the skipped tests and
// totals. Plain go test runs only the quick tier. Fuzzing and the additional "frameworks" tier run
// only when requested by their flags.
//
// The package must never retry a failed test or leave a test without a tier. It must not import
// product packages, because their tests import it.
//
// Start with runTier for ./scripts/test, or Run for go test. plan.go parses the tier assignments.
package tiers
