package files

import (
	"context"
	"errors"
	"slices"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/filecopy"
)

// readEitherCopy calls read with the wanted files, which must belong to one job. If their copy was
// deleted after the listing, it lists the job again and retries once with the files that still
// exist. The controllers and a host may each evict their copy while the other has one.
func readEitherCopy(ctx context.Context, wanted []File, read func([]File) error) error {
	first := read(wanted)
	if !isGone(first) || !slices.ContainsFunc(wanted, func(f File) bool { return f.final && f.reader != nil }) {
		return first
	}
	list, err := wanted[0].reader.listOnHosts(ctx, wanted[0].JobID)
	if err != nil {
		return err
	}
	copies := list.copiesOf(wanted)
	if len(copies) > 0 {
		err = read(copies)
	}
	if err == nil && len(copies) < len(wanted) {
		err = first
	}
	if errors.Is(err, client.ErrBundleLost) && list.unreached != "" { // the host may still have them
		text := "the controllers no longer have all results of job " + list.ID + ", and " + list.unreached
		return &failure.State{Exit: failure.ExitFailed, Code: "incomplete", Text: text}
	}
	return err
}

func isGone(err error) bool {
	return errors.Is(err, client.ErrBundleLost) || errors.Is(err, filecopy.ErrDeleted)
}

// listOnHosts lists a job's current results, preferring its hosts. It uses no prefetched answers.
func (r *reader) listOnHosts(ctx context.Context, id string) (*List, error) {
	view, err := r.Client.JobView(ctx, id)
	if err != nil {
		return nil, err
	}
	return OfJob(ctx, r.Client, view, Query{Path: ".", FetchID: r.fetchID, Transfers: r.transfers, hostsFirst: true})
}

// copiesOf returns the files in l that are the same as the wanted ones. Both must be final, because
// a running job can change a file without changing its size or modification time.
func (l *List) copiesOf(wanted []File) []File {
	byPath := make(map[string]*File, len(wanted))
	for i, f := range wanted {
		byPath[f.Path] = &wanted[i]
	}
	return slices.DeleteFunc(slices.Clone(l.Files), func(f File) bool {
		want := byPath[f.Path]
		return want == nil || !want.final || !f.final || f.attempt != want.attempt ||
			f.Target != want.Target || f.Bytes != want.Bytes || !f.Modified.Equal(want.Modified)
	})
}
