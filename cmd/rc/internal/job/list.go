package job

import (
	"context"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/table"
	"rcd/wire"
)

// spareJobs is how many jobs above the limit a list for people requests, because a job on several hosts
// has one for each host.
const spareJobs = 20

// List is the newest jobs that match a filter.
type List struct {
	Jobs  []wire.Job
	Cut   bool   // older jobs match too
	Index uint64 // for client.Since
}

// ListJobs returns the jobs that a format shows, from as many pages as needed. which.Limit can be any
// number from 1.
func ListJobs(ctx context.Context, c *client.Client, which client.JobsOptions, since client.Since, format string) (List, error) {
	limit, all := which.Limit, table.IsData(format)
	if which.Limit = min(limit, pageSize); !all {
		which.Limit = min(which.Limit+spareJobs, pageSize)
	}
	join := (format == table.FormatTable || format == table.FormatText) && which.Array == "" && which.State == "" && which.Device == ""
	arrays := arrayRows{client: c, listed: map[string]bool{}}
	var list List
	var jobs []wire.Job
	for {
		page, index, err := c.JobsSince(ctx, which, since)
		if err != nil {
			return List{}, err
		}
		if which.Cursor == "" {
			list.Index = index
		}
		if !all {
			page.Jobs = describe.WithoutCopies(page.Jobs, format)
		}
		if join {
			if page.Jobs, err = arrays.join(ctx, page.Jobs); err != nil {
				return List{}, err
			}
		}
		if len(arrays.listed) > 0 {
			which.Limit = pageSize // an array can fill many pages
		}
		jobs = append(jobs, page.Jobs...)
		more := page.NextCursor != "" && page.NextCursor != which.Cursor
		which.Cursor, since = page.NextCursor, client.Since{}
		if more && len(jobs) < limit {
			continue
		}
		if list.Jobs = jobs; !all {
			list.Jobs = client.JoinRanks(jobs)
		}
		// The last job may be on several hosts and continue on the next page, which may also contain only copies.
		if more && !all && len(list.Jobs) <= limit {
			continue
		}
		list.Cut = more || len(list.Jobs) > limit
		list.Jobs = list.Jobs[:min(len(list.Jobs), limit)]
		return list, nil
	}
}
