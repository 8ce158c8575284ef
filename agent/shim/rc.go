package shim

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/agent/container"
)

// A job whose program is rc needs none in its PATH or its image. It then gets the one beside rcd.

const rcProgram = "rc"

// RCFor returns Spec.RC for a command on a host whose rcd has a path.
func RCFor(command []string, rcd string) string {
	if len(command) == 0 || command[0] != rcProgram {
		return ""
	}
	return filepath.Join(filepath.Dir(rcd), rcProgram)
}

// checkRC returns an error unless the calling thread can run the rc of the host.
func (s Spec) checkRC() error {
	err := unix.Faccessat(unix.AT_FDCWD, s.RC, unix.X_OK, unix.AT_EACCESS)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return programMissing{fmt.Errorf("rc: command not found in PATH, and the host has no %s; ask an operator to install the package rc-client, or to copy rc there", s.RC)}
	case err != nil:
		return programMissing{fmt.Errorf("rc: command not found in PATH, and %s: %w; ask an operator to let all users run it", s.RC, err)}
	}
	return nil
}

// mountRC adds the rc of the host to a container, behind the programs of its image.
func (s Spec) mountRC(p *container.Program, image container.Image) {
	if s.RC != "" && s.checkRC() == nil {
		p.RC = s.RC
		p.Env["PATH"] = cmp.Or(p.Env["PATH"], image.Path, defaultPath) + ":" + path.Dir(container.RCPath)
	}
}

// rcAdvice returns what to do if a container has not found rc, or "". The init process of the container reports
// that only by its exit code.
func (s Spec) rcAdvice(r Result) string {
	missing := r.commandNotFound()
	if s.RC == "" || s.Container == nil || !missing {
		return ""
	}
	if err := s.User.Do(s.checkRC); err != nil {
		return strings.TrimPrefix(err.Error(), rcProgram+": ")
	}
	return ""
}
