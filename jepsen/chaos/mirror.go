package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"rcd/jepsen/history"
	"rcd/model"
)

// fetchWithin limits the wait for a host that a fault has taken away.
const fetchWithin = 20 * time.Second

// mirror is setup with --mirror. Each job replaces an ignored output, which the next one must find.
func (l *load) mirror(u *user) bool {
	return l.submitProject(u, history.KindMirror, "--mirror", "--setup", setupText, "--env", "PATH="+l.tools(), "--env", "OUTPUT=1")
}

// addOutputs ignores the outputs in a project, and adds them to its checksums.
func addOutputs(dir string, sums map[string]string) error {
	ignore := filepath.Join(dir, ".gitignore")
	outputs, err := filepath.Glob(filepath.Join(dir, "out", "*"))
	err = cmp.Or(err, os.WriteFile(ignore, []byte("out/\n"), 0o644))
	for _, path := range append(outputs, ignore) {
		text, unread := os.ReadFile(path)
		sums["."+path[len(dir):]], err = fmt.Sprintf("%x", sha256.Sum256(text)), cmp.Or(err, unread)
	}
	return err
}

// fetchOutput fetches from a job that has ended. If that job or the fetch has failed, the project starts over.
func (l *load) fetchOutput(u *user, dir, id string) error {
	ctx, cancel := context.WithTimeout(l.ctx, fetchWithin)
	defer cancel()
	j, err := u.api.Job(ctx, id)
	cmd := exec.CommandContext(ctx, l.rc, "fetch", id)
	cmd.Dir, cmd.Env = dir, l.env
	said, failed := cmd.CombinedOutput()
	_, unwritten := os.Stat(filepath.Join(l.locks, id+".wrote")) // the disk may have been full
	if cmp.Or(err, failed, unwritten) != nil || j.State != model.JobSucceeded.String() {
		return os.RemoveAll(dir)
	}
	if got, _ := os.ReadFile(filepath.Join(dir, "out", "last")); string(got) != u.mark()+"\n" {
		return fmt.Errorf("after rc fetch %s, its output is %q, want %s: %s", id, got, u.mark(), said)
	}
	return nil
}
