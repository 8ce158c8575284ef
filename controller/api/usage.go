package api

import (
	"cmp"
	"maps"
	"math"
	"net/http"
	"slices"
	"time"

	"rcd/controller/api/auth"
	"rcd/model"
	"rcd/wire"
)

const (
	usageDay           = 24 * time.Hour
	defaultUsagePeriod = 30 * usageDay
	usageByGroup       = "group"
)

// usage responds with the usage of each user or host. Hosts without jobs are included, because they
// show unused devices.
func (v *view) usage(r *http.Request, _ auth.Identity) (any, error) {
	query := queryOf(r)
	name := cmp.Or(query.Get("by"), model.UsageByUser.String())
	by, ok := model.ParseUsageBy(name)
	if name == usageByGroup {
		by = model.UsageByUser
	} else if !ok {
		return nil, badRequest("by is %q; use user, group or host", name)
	}
	since, until, err := usagePeriod(query, v.now)
	daily := query.bool("daily", false)
	if err = cmp.Or(query.err, err); err != nil {
		return nil, err
	}
	nowMS, untilMS := v.now.UnixMilli(), int64(math.MaxInt64)
	if until != nil {
		untilMS = until.UnixMilli()
	}
	rows, fromMS := v.UsageBetween(by, since.UnixMilli(), untilMS, nowMS)
	fromMS = min(fromMS, untilMS) // the records can begin after the period
	days := map[string][]int64{}
	if daily {
		days = v.DailyUsage(by, fromMS, nowMS)
	}
	capacity := v.CapacityBetween(fromMS, untilMS, nowMS)
	if by == model.UsageByHost {
		unused := maps.Clone(capacity.HostMS)
		for _, a := range v.Agents() {
			if untilMS > nowMS { // otherwise the host may have joined after the period
				unused[a.Host] = 0
			}
		}
		for _, u := range rows {
			delete(unused, u.Name)
		}
		for _, host := range slices.Sorted(maps.Keys(unused)) {
			rows = append(rows, model.Usage{Name: host})
		}
	}
	out := wire.Usage{From: wireTime(fromMS), To: wireTime(min(nowMS, untilMS)), Until: until, By: name, Rows: []wire.UsageRow{}}
	out.CapacityFrom = optionalTime(capacity.KnownFromMS)
	var total model.Usage
	for _, u := range rows {
		total.Add(u)
	}
	if name == usageByGroup {
		rows, days = v.usageOfGroups(rows, days)
	}
	for _, u := range rows {
		row := wireUsage(u)
		if row.CapacitySeconds = capacity.TotalMS / 1000; by == model.UsageByHost {
			row.CapacitySeconds = capacity.HostMS[u.Name] / 1000
		}
		for i, ms := range days[u.Name] {
			if fromMS+int64(i)*usageDay.Milliseconds() >= untilMS {
				break
			}
			row.DailySeconds = append(row.DailySeconds, ms/1000)
		}
		out.Rows = append(out.Rows, row)
	}
	out.Total = wireUsage(total)
	out.Total.CapacitySeconds = capacity.TotalMS / 1000
	return out, nil
}

// usageOfGroups adds up the usage of the present members of each group, and that of all other users.
func (v *view) usageOfGroups(users []model.Usage, userDays map[string][]int64) ([]model.Usage, map[string][]int64) {
	var rows []model.Usage
	days, groups := map[string][]int64{}, v.Groups()
	add := func(name string, has func(user string) bool) {
		sum := model.Usage{Name: name}
		for _, u := range users {
			if !has(u.Name) {
				continue
			}
			sum.Add(u)
			for i, ms := range userDays[u.Name] {
				if i == len(days[name]) {
					days[name] = append(days[name], 0)
				}
				days[name][i] += ms
			}
		}
		rows = append(rows, sum)
	}
	for _, g := range groups {
		add(g.Name, g.Has)
	}
	slices.SortStableFunc(rows, func(a, b model.Usage) int { return cmp.Compare(b.DeviceMS, a.DeviceMS) })
	add("(none)", func(user string) bool {
		return !slices.ContainsFunc(groups, func(g *model.Group) bool { return g.Has(user) })
	})
	return rows, days
}

// usagePeriod returns the period of a report. until is the start of a day in UTC, or nil for no end.
func usagePeriod(q *query, now time.Time) (since time.Time, until *time.Time, err error) {
	since = now.Add(-defaultUsagePeriod)
	if text := q.Get("until"); text != "" {
		end, err := parseSince(text, now)
		if err != nil {
			return since, nil, badRequest("until is %q; use a date such as 2026-04-01, or a duration such as 7d", text)
		}
		end = end.Add(usageDay - 1).Truncate(usageDay).UTC()
		if end.Unix() <= 0 || end.Year() > 9999 { // JSON has no later times
			return since, nil, badRequest("until is %q, which is out of range; check its year", text)
		}
		until = &end
		if end.Before(now) {
			since = end.Add(-defaultUsagePeriod)
		}
	}
	if text := q.Get("since"); text != "" {
		since, err = parseSince(text, now)
	}
	if err == nil && until != nil && !since.Before(*until) {
		err = badRequest("until is not after since; use the first day that the report must not include")
	}
	return since, until, err
}

func wireUsage(u model.Usage) wire.UsageRow {
	return wire.UsageRow{
		Name: u.Name, DeviceSeconds: u.DeviceMS / 1000, MeasuredSeconds: u.MeasuredMS / 1000, IdleSeconds: u.IdleMS / 1000,
		Jobs: u.Jobs(), Lost: int64(u.Lost), WaitMedianSeconds: int64(u.Wait(50) / time.Second), WaitP95Seconds: int64(u.Wait(95) / time.Second),
		BackgroundSeconds: u.BackgroundMS / 1000, BackgroundJobs: int64(u.BackgroundJobs), Preemptions: int64(u.Preemptions),
	}
}
