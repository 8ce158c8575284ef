package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"rcd/wire"
)

// ErrNoLastCopies means that the cluster is below feature level 5, so it cannot record that the
// controllers hold the only copy of a job's results.
var ErrNoLastCopies = errors.New("the cluster does not record last copies")

// ReleaseResults requests permission for a host to delete a job's result files after uploading
// them. It returns nil only if a quorum of controllers stores the files, and the cluster state
// records that they will exist nowhere else. It is safe to repeat. The error matches
// ErrBundleMissing if the cluster does not store the results, or ErrNoLastCopies if the cluster is
// too old.
func (c *Client) ReleaseResults(ctx context.Context, jobID string, release wire.ResultsRelease) error {
	_, err := c.answer(ctx, &call{method: http.MethodPost, path: jobPath(jobID, "/results/release"), in: release, requestID: NewRequestID()})
	refusal, ok := errors.AsType[*APIError](err)
	// This route never returns not_found, so that code means that the controller predates the
	// route.
	if ok && (refusal.Code == wire.CodeNotFound || refusal.Code == "feature_not_supported") {
		return fmt.Errorf("%w: %w", ErrNoLastCopies, err)
	}
	return err
}
