package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/internal/net/overload"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

const (
	// hostsTimeout is how long the list of hosts may delay a retirement.
	hostsTimeout = 5 * time.Second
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

// Unstored lists the job results that would be lost with a host.
func Unstored(ctx context.Context, c *client.Client, host string) (OnlyOnHost, error) {
	list, unreachable, err := c.OnlyOnHost(ctx, host)
	return OnlyOnHost{Host: host, Results: list, Unreachable: unreachable}, err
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
		lines = append(lines, "  "+u.Text())
	}
	return lines
}

// HostOfLastDevice returns the host whose only device this is, or "". leaves reports whether retiring
// the device also removes that host.
func HostOfLastDevice(ctx context.Context, c *client.Client, device string) (host string, leaves bool, _ error) {
	ctx, cancel := overload.WithTimeout(ctx, hostsTimeout)
	defer cancel()
	hosts, err := c.Hosts(ctx)
	for _, h := range hosts {
		if slices.Equal(h.Devices, []string{device}) {
			return h.Name, h.State == wire.HostUnreachable, nil
		}
	}
	return "", false, err
}
