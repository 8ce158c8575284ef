package stored

import (
	"context"

	"rcd/model"
)

// Client is the part of *client.Client that reads each version.
type Client interface {
	Cluster
	AllStoredResults(ctx context.Context, jobID string) (model.Layer, error)
	SavedResults(ctx context.Context, jobID string) (model.Layer, error)
}

// All is a Cluster whose results include the stored files outside of the paths of --results.
type All struct{ Client }

// StoredResults implements Cluster.
func (c All) StoredResults(ctx context.Context, jobID string) (model.Layer, error) {
	return c.AllStoredResults(ctx, jobID)
}

// Saved is a Cluster whose results are those of the last rc save.
type Saved struct{ Client }

// StoredResults implements Cluster.
func (c Saved) StoredResults(ctx context.Context, jobID string) (model.Layer, error) {
	return c.SavedResults(ctx, jobID)
}
