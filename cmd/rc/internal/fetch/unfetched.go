package fetch

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/textfmt"
)

// UnfetchedText returns a reminder if a job has results that are not on this machine, or else "".
// It changes no local files.
func UnfetchedText(ctx context.Context, cluster job.Cluster, id, submitter string) string {
	missing, err := unfetched(ctx, cluster, id, submitter)
	if err == nil && len(missing) == 0 {
		return ""
	}
	missing = slices.DeleteFunc(missing, func(r *result) bool { return r.unverified != nil })
	switch {
	case err == nil && len(missing) == 0:
		return fmt.Sprintf("%s may have changed files since you fetched them. "+textfmt.Step+"Fetch: rc fetch %[1]s", id)
	case err == nil:
		count := textfmt.Count(len(missing), "unfetched file")
		return fmt.Sprintf("%s has %s, including %s. "+textfmt.Step+"Fetch: rc fetch %[1]s", id, count, files.Quoted(missing[0].name))
	case failure.CodeOf(err) == failure.ExitNotFound, failure.Of(err).Code == failure.CodeNotOwner:
		return ""
	}
	return fmt.Sprintf("%s may have unfetched files. "+textfmt.Step+"Fetch: rc fetch %[1]s", id)
}

func unfetched(ctx context.Context, cluster job.Cluster, id, submitter string) (missing []*result, err error) {
	_, err = os.Stat(id)
	fetchedByID := err == nil
	f, err := New(ctx, cluster, id, Options{Submitter: submitter, serviceProject: !fetchedByID})
	if err != nil {
		return nil, err
	}
	defer f.Close()
	t := &transfer{Fetcher: f}
	if err := t.list(ctx); err != nil {
		return nil, err
	}
	dir := f.origin.Dir
	if dir == "" {
		dir = filepath.Join(f.Here, f.id)
	}
	if root, err := os.OpenRoot(dir); err == nil {
		defer func() { _ = root.Close() }()
		t.to = newDestination(ctx, root, f.ledger)
		t.to.submit = f.submitID()
		return t.choose(), t.err()
	}
	for _, r := range t.results {
		if !r.Mode.IsDir() {
			missing = append(missing, r)
		}
	}
	return missing, t.err()
}
