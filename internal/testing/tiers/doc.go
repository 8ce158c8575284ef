// Package tiers runs the tests of the project in three tiers, as the file scripts/tiers assigns
// them. For each tier, ./scripts/test builds all programs first, then runs the tests, and ends with
// the skipped tests and a line of counts. Plain go test runs only the tests of the quick tier.
// The tier frameworks and fuzzing are further steps, which only their own flags start.
//
// It must never run a failed test again, and never leave a test out of all tiers. It imports no
// package of the product, because their tests import it.
//
// Start with runTier for ./scripts/test, and with Run for go test; plan.go reads the assignment.
package tiers
