package slurm

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"rcd/client"
	"rcd/cmd/rc/internal/job"
	"rcd/model"
)

// outputWarning returns a warning if the job may be unable to create its default output file, or "". Such a job still
// runs, so its state does not show it. accounts returns the kinds of accounts that the job can get.
func (r *submission) outputWarning(accounts func() []model.AccountKind) string {
	if r.Output != "" || r.Synced {
		return ""
	}
	const advice = "the output is then only in rc logs. Choose a file with --output, or none with --output=/dev/null"
	if info, err := os.Stat(r.Dir); err != nil || info.Mode()&0o002 != 0 { // it is only on the hosts, or open to all
		return ""
	}
	if !canCreateIn(r.Dir) {
		return fmt.Sprintf("warning: you cannot create files in %s; if the job cannot either, %s", r.Dir, advice)
	}
	switch kinds := accounts(); {
	case slices.Contains(kinds, model.AccountPerUser):
		return fmt.Sprintf("warning: the job may run under an account that rc creates for you; if that account cannot write to %s, %s", r.Dir, advice)
	case slices.Contains(kinds, model.AccountShared):
		return fmt.Sprintf("warning: the job may run under a shared account; if that account cannot write to %s, %s", r.Dir, advice)
	}
	return ""
}

// canCreateIn reports whether this process has the permission to create a file in a directory.
func canCreateIn(dir string) bool {
	file, err := os.CreateTemp(dir, ".rc-")
	if err == nil {
		_ = file.Close()
		_ = os.Remove(file.Name())
	}
	return !errors.Is(err, fs.ErrPermission)
}

// accountKinds returns the kind of account of each device that a job can get, or nothing after an error.
func accountKinds(ctx context.Context, api *client.Client, o client.SubmitOptions) (kinds []model.AccountKind) {
	ctx, cancel := context.WithTimeout(ctx, job.CleanupTimeout)
	defer cancel()
	all, _ := readInventory(ctx, api)
	match := selectorMatch(o.Selector)
	for _, d := range all {
		if isSlot := d[model.SlotLabel] != ""; isSlot == o.NoGPU && (match == nil || match(d)) {
			kinds = append(kinds, model.AccountKind(d[model.AccountLabel]))
		}
	}
	return kinds
}
