package slurm

import (
	"crypto/rand"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/slurm/runner"
	"rcd/internal/jobenv/hostenv"
	"rcd/model"
)

// tempParent returns the directory in which the hosts should create the job's TMPDIR, or "" for their
// own. exported are the variables of the script. ok is false if --export gives TMPDIR a value, which
// the script then gets unchanged.
func tempParent(environ []string, exported [][]byte, export string) (dir string, ok bool) {
	if slices.ContainsFunc(runner.ExportItems(export), func(item string) bool { return strings.HasPrefix(item, "TMPDIR=") }) {
		return "", false
	}
	// A job that submits the next one does not export its own directory, so both use the same parent.
	for _, pair := range environ {
		if value, found := strings.CutPrefix(pair, hostenv.TempParentEnv+"="); found {
			dir = value
		}
	}
	for _, pair := range exported {
		if value, found := strings.CutPrefix(string(pair), "TMPDIR="); found && hostenv.LeaseDirOf(value) == "" {
			dir = value
		}
	}
	// An array would replace a name in braces, and a container cannot receive a line break.
	if model.CheckText(dir) != nil || strings.ContainsAny(dir, "{\r\n") {
		return "", true
	}
	return dir, true
}

// addTempDir tells the hosts where to create the job's TMPDIR. They do that before the payload is read.
func (r *submission) addTempDir(o *client.SubmitOptions) {
	if r.privateTemp {
		o.Env[hostenv.TempParentEnv] = r.tempParent
	}
	if r.shape.hosts > 1 {
		o.Env[hostenv.TempSeedEnv] = rand.Text()
	}
}
