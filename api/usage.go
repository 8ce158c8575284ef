package api

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"time"

	"rcd/model"
	"rcd/wire"
)

// usage responds with the usage of each user or host. Hosts without jobs are included, because they
// show unused devices.
func (v *view) usage(r *http.Request, _ Identity) (any, error) {
	query := queryOf(r)
	name := cmp.Or(query.Get("by"), model.UsageByUser.String())
	by, ok := model.ParseUsageBy(name)
	if !ok {
		return nil, badRequest("by is %q; use user or host", name)
	}
	since, err := parseSince(cmp.Or(query.Get("since"), "30d"), v.now)
	daily := query.bool("daily", false)
	if err = cmp.Or(query.err, err); err != nil {
		return nil, err
	}
	rows, fromMS := v.Usage(by, since.UnixMilli(), v.now.UnixMilli())
	days := map[string][]int64{}
	if daily {
		days = v.DailyUsage(by, fromMS, v.now.UnixMilli())
	}
	capacity := v.Capacity(fromMS, v.now.UnixMilli())
	if by == model.UsageByHost {
		unused := maps.Clone(capacity.HostMS)
		for _, a := range v.Agents() {
			unused[a.Host] = 0
		}
		for _, u := range rows {
			delete(unused, u.Name)
		}
		for _, host := range slices.Sorted(maps.Keys(unused)) {
			rows = append(rows, model.Usage{Name: host})
		}
	}
	out := wire.Usage{From: wireTime(fromMS), To: wireTime(v.now.UnixMilli()), By: name, Rows: []wire.UsageRow{}}
	out.CapacityFrom = optionalTime(capacity.KnownFromMS)
	var total model.Usage
	for _, u := range rows {
		total.Add(u)
		row := wireUsage(u)
		if row.CapacitySeconds = capacity.TotalMS / 1000; by == model.UsageByHost {
			row.CapacitySeconds = capacity.HostMS[u.Name] / 1000
		}
		for _, ms := range days[u.Name] {
			row.DailySeconds = append(row.DailySeconds, ms/1000)
		}
		out.Rows = append(out.Rows, row)
	}
	out.Total = wireUsage(total)
	out.Total.CapacitySeconds = capacity.TotalMS / 1000
	return out, nil
}

func wireUsage(u model.Usage) wire.UsageRow {
	return wire.UsageRow{
		Name: u.Name, DeviceSeconds: u.DeviceMS / 1000, MeasuredSeconds: u.MeasuredMS / 1000, IdleSeconds: u.IdleMS / 1000,
		Jobs: u.Jobs(), Lost: int64(u.Lost), WaitMedianSeconds: int64(u.Wait(50) / time.Second), WaitP95Seconds: int64(u.Wait(95) / time.Second),
		BackgroundSeconds: u.BackgroundMS / 1000, BackgroundJobs: int64(u.BackgroundJobs), Preemptions: int64(u.Preemptions),
	}
}
