package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"rcd/wire"
)

// ErrNoLastCopies means that the cluster is below feature level 5, and cannot record a last copy.
var ErrNoLastCopies = errors.New("the cluster does not record last copies")

// ReleaseResults requests that a host may delete the results that it has stored. It returns nil only if the lease
// table has recorded that the copy of the controllers is the last one, and a majority has that copy. It can be
// repeated. The error matches ErrBundleMissing if the cluster does not keep the results, or ErrNoLastCopies.
func (c *Client) ReleaseResults(ctx context.Context, jobID string, release wire.ResultsRelease) error {
	_, err := c.answer(ctx, &call{method: http.MethodPost, path: jobPath(jobID, "/results/release"), in: release, requestID: NewRequestID()})
	refusal, ok := errors.AsType[*APIError](err)
	// The route itself never responds with not_found, so that is a controller without it.
	if ok && (refusal.Code == wire.CodeNotFound || refusal.Code == "feature_not_supported") {
		return fmt.Errorf("%w: %w", ErrNoLastCopies, err)
	}
	return err
}
