package fetch

import (
	"context"
	"slices"

	"rcd/wire"
)

// maxResumed limits how many --resume predecessors a fetch looks up.
const maxResumed = 20

// sourcesOf returns the earlier results that a job started with, in --from syntax. It includes the
// chain of jobs that the job resumed.
func (f *Fetcher) sourcesOf(ctx context.Context, j *wire.Job) []string {
	sources := slices.Clone(j.FromPaths)
	if sources == nil {
		sources = slices.Clone(j.From)
	}
	var err error // safe to ignore: with fewer sources, the fetch replaces fewer files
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
