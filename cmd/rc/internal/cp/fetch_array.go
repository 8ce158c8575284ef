package cp

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/filecopy"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// parallelCopies is how many array members are copied concurrently. It is enough to hide startup
// latency, but well below a host's limit of 32 transfers, which all users share.
const parallelCopies = 4

// fetchArray downloads from each array member that has started, into a subdirectory named after its
// job ID. Failed members are counted in Unread, and are an error only if all of them fail.
func (f *fetcher) fetchArray(ctx context.Context, o client.CopyOptions) (string, filecopy.Result, error) {
	id := o.JobID
	list, err := f.Client.ArrayMembers(ctx, id, client.MembersOptions{})
	if err != nil {
		return "", filecopy.Result{}, err
	}
	if IsSyncPath(o.From) && len(list.Members) > 0 { // the members share these files
		o.JobID = list.Members[0].JobID
		return f.fetchSync(ctx, o)
	}
	members := slices.DeleteFunc(list.Members, func(m wire.ArrayMember) bool { return !describe.HasStarted(&m) })
	if len(members) == 0 {
		return "", filecopy.Result{}, failure.NotFound(fmt.Sprintf("no job of array %s has started, so it has no files", id),
			suggest.RC("Show the array", "describe", id))
	}
	for _, m := range members {
		if err := checkJobDirectory(filepath.Join(o.To, m.JobID)); err != nil {
			return "", filecopy.Result{}, err
		}
	}
	if left := list.Array.Size - len(members); left > 0 {
		o.Note(fmt.Sprintf("skipping %s of array %s that did not start or expired from the history", textfmt.Count(left, "job"), id))
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var mu sync.Mutex // guards sum, failed and stored
	sum, failed := filecopy.Result{Path: filepath.Clean(o.To)}, make([]error, len(members))
	stored := make([][]string, len(members))
	var work sync.WaitGroup
	slots := make(chan struct{}, parallelCopies)
	if o.Out != nil { // do not interleave the members' files on one stream
		slots = make(chan struct{}, 1)
	}
	for i, m := range members {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		one := o
		one.JobID, one.To, one.Progress = m.JobID, asDirectory(filepath.Join(o.To, m.JobID)), nil
		one.Note = func(line string) { o.Note(m.JobID + ": " + line) }
		work.Go(func() {
			defer func() { <-slots }()
			var notes []string
			_, r, err := RunCopies(ctx, func(ctx context.Context, o client.CopyOptions) (string, filecopy.Result, error) {
				return f.fetch(ctx, o, func(line string) { notes = append(notes, line) })
			}, []client.CopyOptions{one})
			if errors.Is(err, client.ErrUnreachable) || errors.Is(err, client.ErrForbidden) {
				cancel(err) // every other member would fail the same way
			}
			mu.Lock()
			defer mu.Unlock()
			stored[i], failed[i] = notes, err
			if err == nil {
				addResult(&sum, r)
			}
			if o.Progress != nil {
				o.Progress(filecopy.Progress{Step: filecopy.StepCopying, Done: sum.Bytes})
			}
		})
	}
	work.Wait()
	if err := context.Cause(ctx); err != nil {
		return id, sum, err
	}
	// Group identical notes and errors, so that each is printed once.
	var lines describe.MemberLines
	for i, m := range members {
		for _, line := range stored[i] {
			lines.Add(m.JobID, line)
		}
		if failed[i] != nil {
			sum.Unread++
			lines.Add(m.JobID, failure.Text(failed[i]))
		}
	}
	grouped, copied := lines.Lines(), slices.Contains(failed, nil)
	if copied || len(grouped) > 1 { // otherwise the returned error says the same
		for _, line := range grouped {
			o.Note(line)
		}
	}
	if copied {
		return id, sum, nil
	}
	return id, sum, failed[0]
}
