//go:build unix

package ssh

import (
	"os"

	"rcd/internal/text/textfmt"
)

// openLock opens the file whose lock protects a directory.
func openLock(dir string) (*os.File, error) { return os.Open(dir) }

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
