package cp

import (
	"context"
	"errors"
	"fmt"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/stored"
	"rcd/filecopy"
	"rcd/wire"
)

// CopySaved is like Copy, but reads the last rc save snapshot of a job, or of each array member.
func (c Copier) CopySaved(ctx context.Context, o client.CopyOptions) (string, filecopy.Result, error) {
	if o.Push || o.JobID == "" || IsSyncPath(o.From) {
		return "", filecopy.Result{}, &failure.Usage{Text: "--saved copies only results of a job or an array, as in: rc cp --saved j-12:out .", Verb: "cp"}
	}
	return c.copyFromJob(ctx, o, true)
}

// openSaved lists a rank's last rc save snapshot. A rank that never saved is treated as having no
// files.
func (f *fetcher) openSaved(ctx context.Context, rank *wire.Job, o client.CopyOptions) side {
	if err := failure.CheckSaved(rank); err != nil {
		return side{err: err, absent: true}
	}
	results, err := stored.Open(ctx, stored.Saved{Client: f.owner}, rank.ID, rank.ID)
	if errors.Is(err, client.ErrBundleLost) {
		err = failure.NotFound("the controllers no longer have the rc save snapshot; omit --saved for the last results")
	}
	if err != nil {
		return side{err: err}
	}
	names, _ := storedNames(rank, o)
	offer, stop, err := requestStored(ctx, results, names, o.Options)
	if errors.Is(err, filecopy.ErrNotFound) {
		return side{err: &notStored{fmt.Sprintf("%q is not in the rc save snapshot, which rc files --saved lists", names[0])}, absent: true}
	}
	f.origins.Store(rank.ID, files.Origin{Saved: true})
	version := rank.Work.Saved
	note := fmt.Sprintf("copying what rc save stored %s, in attempt %d", human.Ago(&version.At, f.Now()), version.Attempt)
	return side{offer: offer, err: err, attempt: version.Attempt, note: note, version: version, stopReading: stop}
}
