package web

import (
	"cmp"
	"context"
	"html/template"

	"rcd/client"
	"rcd/model"
	"rcd/wire"
)

type userPage struct {
	Name  string
	Use   wire.UsageRow
	Jobs  []jobRow
	Quota *int64
	InUse int64
	// Max is the hard limit, or nil, and Counted the devices that count for it.
	Max     *int64
	Counted int64

	Unfetched []unfetchedUser // at most one
}

func (v *visit) user() (any, error) {
	name := v.r.PathValue("name")
	v.title = name
	p := userPage{Name: name}
	var usage *wire.Usage
	var quotas []wire.Quota
	err := inParallel(
		into(v, &usage, func(ctx context.Context) (*wire.Usage, error) { return v.Usage(ctx, "user", "30d", true) }),
		into(v, &p.Jobs, func(ctx context.Context) ([]jobRow, error) {
			rows, _, err := v.listJobs(ctx, client.JobsOptions{Submitter: name, Limit: jobsOnPage})
			return rows, err
		}),
		into(v, &quotas, v.Quotas),
	)
	if err != nil {
		return nil, err
	}
	p.Unfetched = v.unfetchedOf(name)
	for _, row := range usage.Rows {
		if row.Name == name {
			p.Use = row
		}
	}
	for _, q := range quotas {
		useDefaultQuota := q.User == "*" && p.Quota == nil
		if q.Devices != nil && (q.User == name || useDefaultQuota) {
			p.Quota = q.Devices
		}
		useDefaultMax := q.User == "*" && p.Max == nil
		if q.Max != nil && (q.User == name || useDefaultMax) {
			p.Max = q.Max
		}
		if q.User == name && q.Counted != nil {
			p.Counted = *q.Counted
		}
		if q.User == name {
			p.InUse = q.InUse
		}
	}
	return p, nil
}

type usagePage struct {
	*wire.Usage
	Since   string
	Choices []string
	Chart   template.HTML
	Hosts   map[string]bool // those that have a page, unlike retired ones
}

func (v *visit) usage() (any, error) {
	v.title = "Usage"
	q := v.r.URL.Query()
	p := usagePage{Since: cmp.Or(q.Get("since"), "30d"), Choices: []string{"7d", "30d", "90d"}}
	usage, err := v.Usage(v.ctx, cmp.Or(q.Get("by"), "user"), p.Since, true)
	if err != nil {
		return nil, err
	}
	p.Usage, p.Chart = usage, days(usage)
	if usage.By != model.UsageByHost.String() {
		return p, nil
	}
	hosts, err := v.Hosts(v.ctx)
	p.Hosts = map[string]bool{}
	for _, h := range hosts {
		p.Hosts[h.Name] = true
	}
	return p, err
}

// unusedSeconds returns the time in which the devices of a host had no job.
func unusedSeconds(row wire.UsageRow) int64 { return max(row.CapacitySeconds-row.DeviceSeconds, 0) }
