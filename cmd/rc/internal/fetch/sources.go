package fetch

import (
	"context"
	"slices"

	"rcd/wire"
)

// maxResumed limits the chain of --resume that a fetch follows.
const maxResumed = 20

// sourcesOf returns the results with which a job has started, as values of --from.
func (f *Fetcher) sourcesOf(ctx context.Context, j *wire.Job) []string {
	sources := slices.Clone(j.FromPaths)
	if sources == nil {
		sources = slices.Clone(j.From)
	}
	var err error // it only makes a fetch more careful
	for n := 0; err == nil && j.Resume != "" && n < maxResumed; n++ {
		sources = append(sources, j.Resume)
		j, err = f.owner.Job(ctx, j.Resume)
	}
	return sources
}

func (f *Fetcher) bundleID() string {
	if f.job.Bundle == nil {
		return ""
	}
	return f.job.Bundle.ID
}
