// Package tidy checks the rules of the project that a machine can check: the imports between
// packages, the owners of third-party modules, the length of files, and the purity of the
// replicated state machine. Its test checks the whole module.
//
// It must never have exceptions for single files. If a rule must be broken, change the rule.
//
// Start with the tables in rules.go; check.go runs the rules. topics_test.go compares the files of
// the large packages with the topics on their design pages.
package tidy
