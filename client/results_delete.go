package client

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"rcd/wire"
)

// DeleteResults asks a finished job's hosts to delete its directories. Files stored on the
// controllers are not affected. Only the owner and administrators may call it, and it is safe to
// repeat. A host that fails to delete does not cause an error, so check each host's state.
func (c *Client) DeleteResults(ctx context.Context, jobID string) (*wire.ResultsDeletion, error) {
	return change[wire.ResultsDeletion](ctx, c, http.MethodPost, jobPath(jobID, "/results/delete"), wire.DeleteResultsRequest{Submitter: c.submitter})
}

// PurgeFiles is like DeleteResults, but also deletes the job's uploaded files and results from the
// controllers. The result's Purge field lists what remains.
func (c *Client) PurgeFiles(ctx context.Context, jobID string) (*wire.ResultsDeletion, error) {
	return change[wire.ResultsDeletion](ctx, c, http.MethodPost, jobPath(jobID, "/results/delete"), wire.DeleteResultsRequest{Submitter: c.submitter, Purge: true})
}

// DeletePage is DeleteResults, PurgeFiles or DeleteUnfetched for up to wire.MaxDeletionPage jobs or
// directories. Check each deletion in the result for a refusal, and each host's state. The error
// matches ErrUnknownRoute if the controllers are too old.
func (c *Client) DeletePage(ctx context.Context, page wire.DeletionPage) (*wire.DeletionPageResult, error) {
	page.Submitter = cmp.Or(page.Submitter, c.submitter)
	done, err := change[wire.DeletionPageResult](ctx, c, http.MethodPost, "/v1/results/delete", page)
	if want := len(page.Jobs) + len(page.Directories); err == nil && len(done.Deletions) != want {
		return nil, fmt.Errorf("the controller reported %d deletions instead of %d", len(done.Deletions), want)
	}
	return done, err
}
