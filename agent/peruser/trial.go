package peruser

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// LocalHomes is the directory that messages suggest instead of a shared /home.
const LocalHomes = "/var/home"

// HomeBase returns the directory in which new accounts have their home directories.
func HomeBase(ctx context.Context) string {
	var defaults []byte
	if program, err := findProgram("useradd"); err == nil {
		defaults, _ = exec.CommandContext(ctx, program, "-D").Output()
	}
	for line := range strings.Lines(string(defaults)) {
		if base, ok := strings.CutPrefix(strings.TrimSpace(line), "HOME="); ok && filepath.IsAbs(base) {
			return base
		}
	}
	return "/home"
}

// TryHome returns why Ensure cannot create a home directory in base. It creates one and removes it, because
// permissions do not reveal an automounter, a full disk, or a file server that maps root to nobody.
func TryHome(base string) error {
	if _, err := os.Lstat(base); errors.Is(err, fs.ErrNotExist) { // Ensure creates it
		return TryHome(filepath.Dir(base))
	}
	temp, err := os.MkdirTemp(base, "."+prefix+"trial-")
	if err != nil {
		return err
	}
	return errors.Join(account{id: FirstID}.fill(temp), os.RemoveAll(temp))
}
