package client

import (
	"context"
	"slices"
	"sync"
	"time"

	"rcd/wire"
)

const (
	// unstoredTimeout is how long the list of one host may delay a drain or a retirement.
	unstoredTimeout = 5 * time.Second
	// parallelSizes is how many directories a host measures at once.
	parallelSizes = 4
)

// OnlyOnHost lists the job results that exist only on the given host. It asks the host for their
// sizes for up to 5 seconds. It omits results that the host no longer has. It also omits
// results that are empty or that the owner has fetched, unless an unfinished job needs them. If
// the host is unreachable, the list may include such results.
func (c *Client) OnlyOnHost(ctx context.Context, host string) (list []wire.UnstoredResults, unreachable bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, unstoredTimeout)
	defer cancel()
	list, err := c.UnstoredResults(ctx, host)
	if len(list) > 0 && c.isUnreachable(ctx, host) {
		return list, true, err
	}
	var work sync.WaitGroup
	for first := range parallelSizes {
		work.Go(func() {
			for i := first; i < len(list) && ctx.Err() == nil; i += parallelSizes {
				list[i] = c.measured(ctx, host, list[i])
			}
		})
	}
	work.Wait()
	return slices.DeleteFunc(list, func(u wire.UnstoredResults) bool { return u.JobID == "" }), false, err
}

func (c *Client) isUnreachable(ctx context.Context, host string) bool {
	hosts, _ := c.Hosts(ctx) // after an error, the caller asks the host itself
	return slices.ContainsFunc(hosts, func(h wire.Host) bool { return h.Name == host && h.State == wire.HostUnreachable })
}

// measured returns u with the size that the host reports, if u has none yet. It returns the zero
// value if nothing would be lost with the host, and u unchanged if the request fails.
func (c *Client) measured(ctx context.Context, host string, u wire.UnstoredResults) wire.UnstoredResults {
	job := wire.Job{ID: u.JobID, Work: &wire.Work{Hosts: []string{host}}}
	if err := c.AddResultsSize(ctx, &job); err != nil {
		return u
	}
	switch there := job.Work.OnHosts; {
	case there.State == wire.ResultsDeleted, there.Fetched && !u.Needed:
		return wire.UnstoredResults{}
	case there.State != wire.ResultsCounted || there.AtLeast || u.Bytes != nil:
	case there.Files == 0 && !u.Needed:
		return wire.UnstoredResults{}
	default:
		u.Bytes = &there.Bytes
	}
	return u
}
