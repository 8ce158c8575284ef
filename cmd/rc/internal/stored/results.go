package stored

import (
	"context"
	"slices"

	"rcd/internal/files/bundle/resultfs"
	"rcd/model"
)

// Cluster is the part of *client.Client that reads results. It sends the submitter of that client.
type Cluster interface {
	StoredResults(ctx context.Context, jobID string) (model.Layer, error)
	ResultsObject(ctx context.Context, readerID string, part model.LayerPart, sum string) ([]byte, error)
}

// Results is one version of the results of a job.
type Results = resultfs.Results

// Open fetches the list of the stored results of a job, or only of the named ranks of it. The list is empty if
// nothing is stored. ctx also ends later reads. The errors of Open and of reads are those of the client, such as
// ErrBundleLost, and ErrResultsChanged if the job has stored a newer version since.
func Open(ctx context.Context, c Cluster, jobID string, ranks ...string) (*Results, error) {
	layer, err := c.StoredResults(ctx, jobID)
	if err != nil {
		return nil, err
	}
	var sources []resultfs.Source
	for _, part := range layer.Parts {
		otherRank := len(ranks) > 0 && !slices.Contains(ranks, part.Job)
		if part.Bundle == "" || otherRank {
			continue
		}
		fetch := func(ctx context.Context, sum string) ([]byte, error) { return c.ResultsObject(ctx, jobID, part, sum) }
		sources = append(sources, resultfs.Source{Bundle: part.Bundle, Fetch: fetch, Attempt: part.Attempt})
	}
	return resultfs.Open(ctx, sources)
}
