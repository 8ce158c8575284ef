// Package exe writes programs that a test then runs. It forwards to rcd/internal/exe.
package exe

import "rcd/internal/exe"

// Write is exe.Write of rcd/internal/exe.
func Write(path, content string) error { return exe.Write(path, content) }

// Copy is exe.Copy of rcd/internal/exe.
func Copy(from, to string) error { return exe.Copy(from, to) }
