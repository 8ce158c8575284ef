package ssh

import (
	"os"
	"path/filepath"
	"strings"
)

// openLock opens a file in the directory, because Windows cannot lock a directory.
func openLock(dir string) (*os.File, error) {
	return os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
}

// sshProgram returns the program without a shell: ssh starts the command itself, and passes on its own
// environment with RC_CONFIG.
func sshProgram(self, _ string) string {
	if self = filepath.ToSlash(self); strings.Contains(self, " ") {
		return `"` + self + `"`
	}
	return self
}

const sshHostName = "%n"
