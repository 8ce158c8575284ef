package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/internal/net/overload"
	"rcd/internal/text/textfmt"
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

// OnlyOnHost lists the results that would be lost with a host.
type OnlyOnHost struct {
	Host    string
	Results []wire.UnstoredResults
	// Unreachable is set if the host could not be asked, so Results may include deleted and fetched ones.
	Unreachable bool
}

// Unstored lists the job results that exist only on the given host. It asks the host for their
// sizes until unstoredTimeout expires. It omits results that the host no longer has. It also omits
// results that are empty or that the owner has fetched, unless an unfinished job needs them.
func Unstored(ctx context.Context, c *client.Client, host string) (OnlyOnHost, error) {
	ctx, cancel := context.WithTimeout(ctx, unstoredTimeout)
	defer cancel()
	list, err := c.UnstoredResults(ctx, host)
	if len(list) > 0 && isUnreachable(ctx, c, host) {
		return OnlyOnHost{Host: host, Results: list, Unreachable: true}, err
	}
	var work sync.WaitGroup
	for first := range parallelSizes {
		work.Go(func() {
			for i := first; i < len(list) && ctx.Err() == nil; i += parallelSizes {
				list[i] = measured(ctx, c, host, list[i])
			}
		})
	}
	work.Wait()
	return OnlyOnHost{Host: host, Results: slices.DeleteFunc(list, func(u wire.UnstoredResults) bool { return u.JobID == "" })}, err
}

func isUnreachable(ctx context.Context, c *client.Client, host string) bool {
	hosts, _ := c.Hosts(ctx) // after an error, the caller asks the host itself
	return slices.ContainsFunc(hosts, func(h wire.Host) bool { return h.Name == host && h.State == wire.HostUnreachable })
}

// measured returns u with the size that the host reports, if u has none yet. It returns the zero
// value if nothing would be lost with the host, and u unchanged if the request fails.
func measured(ctx context.Context, c *client.Client, host string, u wire.UnstoredResults) wire.UnstoredResults {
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

// UnstoredOptions says how to describe an OnlyOnHost.
type UnstoredOptions struct {
	// All requests a row for each job. Otherwise, a long list is truncated, and the list for an
	// unreachable host is replaced by a summary.
	All bool
	// ForRetire is set by rc retire, even without --yes, and makes the warning name every job. No
	// command can list the jobs once the host is retired. The only other command that lists them is
	// rc drain, which would also drain the host.
	ForRetire bool
	// Retiring is set if the host is about to leave the cluster, so that rc can no longer copy files.
	Retiring bool
}

// Lines returns a warning with advice, or nil if there are no results.
func (h OnlyOnHost) Lines(o UnstoredOptions) []string {
	if len(h.Results) == 0 {
		return nil
	}
	jobs := textfmt.Count(len(h.Results), "job")
	first := fmt.Sprintf("warning: results of %s are only on host %s:", jobs, h.Host)
	if h.Unreachable {
		first = fmt.Sprintf("warning: unreachable host %s may have the only copy of the results of %s:", h.Host, jobs)
	}
	listAll := "List: rc drain " + h.Host + " --detach -o wide"
	summarized := h.Unreachable && !o.All
	lines := []string{first + " " + h.summary(o.ForRetire)}
	if !summarized {
		lines = append([]string{first}, h.rows(o.All || o.ForRetire, listAll)...)
	}
	if !o.Retiring && slices.ContainsFunc(h.Results, func(u wire.UnstoredResults) bool { return u.Needed }) {
		lines = append(lines, "unfinished jobs need some of these files, and can get them only while the agent of "+h.Host+" runs")
	}
	advice := "Keep " + h.Host + "'s disk until the owners have downloaded these"
	switch {
	case o.Retiring:
		advice += ". rc describe shows each job's directory"
	case summarized && !o.ForRetire:
		advice += ". " + listAll
	case !h.Unreachable:
		advice += fmt.Sprintf(". Copy: rc cp --no-clobber %s:. %[1]s", h.Results[0].JobID)
	}
	return append(lines, advice)
}

// summary lists the jobs of each owner, or only the first ones unless all is set.
func (h OnlyOnHost) summary(all bool) string {
	byOwner := map[string][]string{}
	for _, u := range h.Results {
		byOwner[u.Submitter] = append(byOwner[u.Submitter], u.JobID)
	}
	var parts []string
	for _, owner := range slices.Sorted(maps.Keys(byOwner)) {
		switch ids := byOwner[owner]; {
		case len(ids) == 1:
			parts = append(parts, owner+"'s job "+ids[0])
		case all:
			parts = append(parts, owner+"'s jobs ("+strings.Join(ids, ", ")+")")
		default:
			parts = append(parts, owner+"'s jobs ("+FirstNames(ids)+")")
		}
	}
	return strings.Join(parts, ", ")
}

// rows describes each job, or only the first ones unless all is set.
func (h OnlyOnHost) rows(all bool, listAll string) (lines []string) {
	list := h.Results
	for i, u := range list {
		if i == shownUnstored && !all {
			lines = append(lines, fmt.Sprintf("  and %d more. %s", len(list)-i, listAll))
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
	return lines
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
