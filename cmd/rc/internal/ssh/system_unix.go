//go:build unix

package ssh

import (
	"fmt"
	"os"
	"syscall"

	"rcd/internal/text/textfmt"
)

// lockDir waits until no other rc has locked a directory, and locks it.
func lockDir(dir string) (unlock func(), err error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}
	return func() { _ = f.Close() }, nil
}

// sshProgram returns the start of a command for the configuration of ssh, which runs it in a shell.
// ownConfig is RC_CONFIG.
func sshProgram(self, ownConfig string) string {
	if ownConfig != "" {
		return "env " + textfmt.ShellWord("RC_CONFIG="+ownConfig) + " " + textfmt.ShellWord(self)
	}
	return textfmt.ShellWord(self)
}

// sshHostName is the host name in these commands.
const sshHostName = "'%n'"
