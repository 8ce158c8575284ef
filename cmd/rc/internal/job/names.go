package job

import (
	"context"
	"slices"

	"rcd/client"
	"rcd/wire"
)

// Recent returns the newest o.Limit jobs without finished transfers, for completion. An error ends the list.
func Recent(ctx context.Context, c *client.Client, o client.JobsOptions) (jobs []wire.Job) {
	_ = c.EachJob(ctx, o, func(j *wire.Job) bool {
		if !j.IsTransfer() || !client.Terminal(j) {
			jobs = append(jobs, *j)
		}
		return len(jobs) < o.Limit
	})
	return jobs
}

// RecentNames returns the names of the newest jobs, sorted, for completion. After an error there are none.
func RecentNames(ctx context.Context, c *client.Client) (names []string) {
	for _, j := range Recent(ctx, c, client.JobsOptions{Limit: pageSize, ByArray: true}) {
		if j.Name != "" {
			names = append(names, j.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
