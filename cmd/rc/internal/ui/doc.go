// Package ui decides who can use the port of rc ui: one session for each browser that has signed in, and
// programs with a token. It knows nothing about the pages behind it.
package ui
