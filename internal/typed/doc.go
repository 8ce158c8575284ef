// Package typed parses the sizes, durations and booleans that people type. Flags, variables,
// settings, YAML, query parameters, labels and selectors all use it, so they share one grammar.
// Letter case and surrounding spaces never matter. An error quotes the text and shows what to write.
//
// It must never use a float, a clock or I/O, because the lease table compares labels with it. For
// the same reason, a new unit of sizes needs a new feature level.
//
// Start with Size, Duration and Bool.
package typed
