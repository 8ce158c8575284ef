// Tiers is the program behind ./scripts/test. It runs the tests of the project in three tiers, as
// the file scripts/tiers assigns them. For each tier, it builds all programs first, then runs the
// tests, and ends with the skipped tests and a line of counts.
//
// It must never run a failed test again, and never leave a test out of all tiers.
//
// Start with runTier; plan.go reads the assignment.
package main
