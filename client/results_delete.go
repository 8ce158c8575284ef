package client

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"rcd/wire"
)

// DeletePage asks hosts to delete the directories of up to wire.MaxDeletionPage finished jobs, or that
// many unfetched directories. With Purge, it also deletes the jobs' uploaded files and results from the
// controllers. Only the owner and administrators may call it, and it is safe to repeat. Check each
// deletion in the result for a refusal, and each host's state.
func (c *Client) DeletePage(ctx context.Context, page wire.DeletionPage) (*wire.DeletionPageResult, error) {
	page.Submitter = cmp.Or(page.Submitter, c.submitter)
	done, err := change[wire.DeletionPageResult](ctx, c, http.MethodPost, "/v1/results/delete", page)
	if want := len(page.Jobs) + len(page.Directories); err == nil && len(done.Deletions) != want {
		return nil, fmt.Errorf("the controller reported %d deletions instead of %d", len(done.Deletions), want)
	}
	return done, err
}
