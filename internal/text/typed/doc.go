// Package typed parses user-entered sizes, durations and booleans. It provides one syntax for
// flags, environment variables, settings, YAML, query parameters, labels and selectors. Parsing
// ignores case and surrounding spaces. Errors quote the input and show the expected format.
//
// The replicated state machine uses this package to compare labels, so it must be deterministic: no
// floating point, clock or I/O. For the same reason, adding a size unit requires a new feature
// level.
//
// Start with Size, Duration and Bool.
package typed
