// Package human formats text, commands, times and sizes for display. It does no I/O.
//
// Start with Clean, which must sanitize any text from other users before it reaches a terminal.
package human
