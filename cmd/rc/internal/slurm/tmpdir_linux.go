package slurm

import (
	"fmt"
	"os"
	"path/filepath"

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
		if !isWritableDir(path) {
			continue
		}
		var err error
		if !filepath.IsAbs(path) { // the script may change its directory
			path, err = filepath.Abs(path)
		}
		env["TMPDIR"] = path
		return err
	}
	env["TMPDIR"] = filepath.Join(dir.path, "tmp") // an image may have no /tmp
	if err := os.MkdirAll(env["TMPDIR"], 0o700); err != nil {
		return fmt.Errorf("create a directory for TMPDIR: %w; ask an operator to check /tmp of the host", err)
	}
	return nil
}

func isWritableDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir() && unix.Access(path, unix.W_OK|unix.X_OK) == nil
}
