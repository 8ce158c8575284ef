package admin

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/human"
	"rcd/internal/overload"
	"rcd/internal/textfmt"
	"rcd/wire"
)

const (
	// unstoredTimeout is how long the list of one host may delay a drain or a retirement.
	unstoredTimeout = 5 * time.Second
	// parallelSizes is how many directories a host measures at once.
	parallelSizes = 4
	// shownUnstored is the length of a short list, which fits on a screen.
	shownUnstored = 10
)

// Unstored lists the results that only one host has. It requests the missing sizes from the host, as far as the time
// allows, and leaves out the jobs of which that has no files.
func Unstored(ctx context.Context, c *client.Client, host string) ([]wire.UnstoredResults, error) {
	ctx, cancel := context.WithTimeout(ctx, unstoredTimeout)
	defer cancel()
	list, err := c.UnstoredResults(ctx, host)
	var work sync.WaitGroup
	for first := range parallelSizes {
		work.Go(func() {
			for i := first; i < len(list) && ctx.Err() == nil; i += parallelSizes {
				list[i] = measured(ctx, c, host, list[i])
			}
		})
	}
	work.Wait()
	return slices.DeleteFunc(list, func(u wire.UnstoredResults) bool { return u.JobID == "" }), err
}

// measured returns results with their size on the host, or the zero value if it has none of them.
func measured(ctx context.Context, c *client.Client, host string, u wire.UnstoredResults) wire.UnstoredResults {
	job := wire.Job{ID: u.JobID, Work: &wire.Work{Hosts: []string{host}}}
	if err := c.AddResultsSize(ctx, &job); err != nil {
		return u
	}
	switch there := job.Work.OnHosts; {
	case there.State == wire.ResultsDeleted:
		return wire.UnstoredResults{}
	case there.State != wire.ResultsCounted || there.AtLeast || u.Bytes != nil:
	case there.Files == 0 && !u.Needed:
		return wire.UnstoredResults{}
	default:
		u.Bytes = &there.Bytes
	}
	return u
}

// UnstoredLines describes a list of Unstored that is not empty. With a command that prints all, it can be shortened.
// retiring: the host is about to leave the cluster, so rc cannot copy them any more.
func UnstoredLines(host string, list []wire.UnstoredResults, listAll string, retiring bool) []string {
	lines := []string{fmt.Sprintf("warning: results of %s are only on host %s:", textfmt.Count(len(list), "job"), host)}
	for i, u := range list {
		if i == shownUnstored && listAll != "" {
			lines = append(lines, fmt.Sprintf("  and %d more. List: %s", len(list)-i, listAll))
			break
		}
		size := "size unknown"
		if u.Bytes != nil {
			size = human.BytesText(*u.Bytes)
		}
		line := fmt.Sprintf("  %s's job %s: %s", u.Submitter, u.JobID, size)
		if u.OnlyRest {
			line += " outside of --results"
		}
		if u.Needed {
			line += ", needed by an unfinished job"
		}
		lines = append(lines, line)
	}
	if retiring {
		return append(lines, "they stay on its disk, and rc describe shows each job's directory")
	}
	if slices.ContainsFunc(list, func(u wire.UnstoredResults) bool { return u.Needed }) {
		lines = append(lines, "jobs can get these files only while the agent of "+host+" runs")
	}
	return append(lines, fmt.Sprintf("keep its disk, or let the owners copy them while its agent runs. Copy: rc cp --no-clobber %s:. %[1]s", list[0].JobID))
}

// HostOfLastDevice returns the host whose only device this is, or "". leaves reports whether retiring
// the device also removes that host.
func HostOfLastDevice(ctx context.Context, c *client.Client, device string) (host string, leaves bool, _ error) {
	ctx, cancel := overload.WithTimeout(ctx, unstoredTimeout)
	defer cancel()
	hosts, err := c.Hosts(ctx)
	for _, h := range hosts {
		if slices.Equal(h.Devices, []string{device}) {
			return h.Name, h.State == wire.HostUnreachable, nil
		}
	}
	return "", false, err
}
