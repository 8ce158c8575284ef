// Package table prints lists and details in the format selected by -o, and fits tables to the
// terminal. It knows nothing about jobs or devices except the colors of their states.
//
// Start with listing.go.
package table
