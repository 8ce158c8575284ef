package runner

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// systemTempDir is TMPDIR if neither the job nor its host has a usable one, as in Slurm.
const systemTempDir = "/tmp"

// setTempDir sets TMPDIR to the absolute path of a writable directory. Scripts for Slurm rely on that: without
// it, their rm -rf $TMPDIR/* would start at the root. As in Slurm, a missing directory is created if its parent
// exists. Otherwise the first usable one of others replaces it, or a new one in dir.
func setTempDir(env variables, dir *privateDir, others ...string) error {
	if own := env["TMPDIR"]; own != "" {
		_ = os.Mkdir(own, 0o700) // it usually exists
	}
	for _, path := range append([]string{env["TMPDIR"]}, others...) {
		if path, ok := asTempDir(path); ok {
			env["TMPDIR"] = path
			return nil
		}
	}
	env["TMPDIR"] = filepath.Join(dir.path, "tmp") // an image may have no /tmp
	if err := os.MkdirAll(env["TMPDIR"], 0o700); err != nil {
		return fmt.Errorf("create a directory for TMPDIR: %w; ask an operator to check /tmp on the host", err)
	}
	return nil
}

// asTempDir returns the value of TMPDIR for a directory, and whether it is usable.
func asTempDir(path string) (string, bool) {
	if !isWritableDir(path) || isRoot(path) {
		return "", false
	}
	if filepath.IsAbs(path) {
		return path, true
	}
	// The script may change its directory. Without quotes, it would split or expand the added names.
	path, err := filepath.Abs(path)
	return path, err == nil && !strings.ContainsAny(path, " \t\n*?[")
}

func isRoot(path string) bool {
	info, err := os.Stat(path)
	root, rootErr := os.Stat("/")
	return err == nil && rootErr == nil && os.SameFile(info, root)
}

func isWritableDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir() && unix.Access(path, unix.W_OK|unix.X_OK) == nil
}
