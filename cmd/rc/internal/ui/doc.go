// Package ui serves the port of rc ui or of a forwarded service, and decides who can use it: one session for
// each browser that has signed in, and programs with a token. It does not depend on the pages behind it.
package ui
