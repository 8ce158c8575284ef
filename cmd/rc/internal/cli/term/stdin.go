package term

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// StdinOfShell reports whether the shell that started rc reads the same stdin, such
// as the lines of a loop or the rest of a script.
func StdinOfShell() bool {
	parent := fmt.Sprintf("/proc/%d/", os.Getppid())
	name, _ := os.ReadFile(parent + "comm")
	if !slices.Contains([]string{"sh", "bash", "dash", "zsh", "ksh", "ash", "busybox"}, strings.TrimSpace(string(name))) {
		return false
	}
	theirs, err := os.Stat(parent + "fd/0")
	ours, err2 := os.Stdin.Stat()
	return err == nil && err2 == nil && os.SameFile(theirs, ours)
}
