package fetch

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// UnfetchedText returns a reminder if a job has results that are not on this machine, or else the
// zero Message. It changes no local files.
func UnfetchedText(ctx context.Context, cluster job.Cluster, id, submitter string) suggest.Message {
	missing, err := unfetched(ctx, cluster, id, submitter)
	if err == nil && len(missing) == 0 {
		return suggest.Message{}
	}
	missing = slices.DeleteFunc(missing, func(r *result) bool { return r.unverified != nil })
	fetch := suggest.RC("Fetch", "fetch", id)
	switch {
	case err == nil && len(missing) == 0:
		return suggest.Textf("%s may have changed files since you fetched them", id).With(fetch)
	case err == nil:
		count := textfmt.Count(len(missing), "unfetched file")
		return suggest.Textf("%s has %s, including %s", id, count, localpath.Quoted(missing[0].name)).With(fetch)
	case failure.CodeOf(err) == failure.ExitNotFound, failure.Of(err).Code == failure.CodeNotOwner:
		return suggest.Message{}
	}
	return suggest.Textf("%s may have unfetched files", id).With(fetch)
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
		t.to.Submit = f.submitID()
		return t.choose(), t.err()
	}
	for _, r := range t.results {
		if !r.Mode.IsDir() {
			missing = append(missing, r)
		}
	}
	return missing, t.err()
}
