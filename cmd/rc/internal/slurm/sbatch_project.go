package slurm

import (
	"context"
	"fmt"
	"path"
	"path/filepath"
	"strings"

	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// requireProjectOnHosts handles a job without --sync in a project that rc run uploads. The user
// probably expects an upload, but may also rely on a shared file system, so only the hosts can tell.
// It keeps the job off the hosts that lack the directory, and returns an error if too few remain.
// Whatever it cannot find out, it leaves to the job.
func (c *Call) requireProjectOnHosts(ctx context.Context, s *sbatchSettings, r *submission, connect func() (job.Cluster, error)) error {
	choseDirectory := s.has("sync") || r.Synced || path.IsAbs(filepath.ToSlash(s.text("chdir"))) || r.mounts != nil
	if choseDirectory {
		return nil
	}
	cluster, err := connect()
	if err != nil {
		return err
	}
	root := project.SyncedDir(cluster.Config, filepath.FromSlash(r.SubmitDir))
	if root == "" {
		return nil
	}
	all, _ := readInventory(ctx, cluster.Client) // the submission reports an outage
	match := selectorMatch(strings.Join(r.terms, ","))
	hosts := all.where(func(d deviceLabels) bool {
		isSlot := d[model.SlotLabel] != ""
		return isSlot == (r.shape.gpus == 0) && (match == nil || match(d))
	}).values("host")
	having, lacking := cluster.FindDirectory(ctx, hosts, r.SubmitDir)
	if len(lacking) == 0 {
		return nil
	}
	problem := fmt.Sprintf("your directory is not available to jobs on %s, and sbatch uploads files only with --sync", shortList(lacking))
	if len(having) == 0 || len(hosts)-len(lacking) < r.shape.hosts {
		return suggest.Text(problem).With(
			suggest.Advice("Upload the project: add "+r.syncOptions(root)+" before the script"),
			suggest.Advice("Use a directory on the host: add --chdir=DIR before the script")).Err()
	}
	c.logf("%s; the job will run on another host", problem)
	r.terms = append(r.terms, "host!="+strings.Join(lacking, ",host!="))
	return nil
}

// syncOptions returns the options that upload root and start the script in the copy of its directory.
func (r *submission) syncOptions(root string) string {
	up, _ := filepath.Rel(filepath.FromSlash(r.SubmitDir), root) // both are absolute
	options := "--sync=" + textfmt.ShellWord(filepath.ToSlash(up))
	if down, inside := localpath.Below(root, filepath.FromSlash(r.Dir)); inside && down != "." {
		options += " --chdir=" + textfmt.ShellWord(down)
	}
	return options
}
