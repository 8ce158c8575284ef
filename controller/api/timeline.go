package api

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/logtext"
	"rcd/fsm"
	"rcd/internal/text/oldtext"
	"rcd/model"
	"rcd/wire"
)

// Limits of GET /v1/timeline and GET /v1/queue.
const (
	defaultBack  = 12 * time.Hour
	defaultAhead = 4 * time.Hour
	longestBack  = 7 * 24 * time.Hour
	longestAhead = 48 * time.Hour

	defaultQueue = 20
	maxQueue     = 200
)

// timeline responds with what each device has done, does, and is expected to do.
func (v *view) timeline(r *http.Request, _ auth.Identity) (any, error) {
	query := queryOf(r)
	back := query.duration("back", longestBack, defaultBack)
	ahead := query.duration("ahead", longestAhead, defaultAhead)
	if query.err != nil {
		return nil, query.err
	}
	from, to := v.now.Add(-back), v.now.Add(ahead)
	lanes := map[string][]wire.Period{}
	add := func(devices []string, p wire.Period) {
		for _, id := range devices {
			lanes[id] = append(lanes[id], p)
		}
	}
	// Uptime does not include the time without a leader, so this includes all jobs since then.
	for j := range v.EndedAfter(v.UptimeMS() - back.Milliseconds()) {
		if j.Hold == 0 && j.StartedAtMS != 0 && j.FinishedAtMS >= from.UnixMilli() {
			p := periodOf(j, j.StartedAtMS)
			p.End = optionalTime(j.FinishedAtMS)
			add(j.Devices, p)
		}
	}
	v.addAttempts(from, add)
	offset := v.now.UnixMilli() - v.UptimeMS() - max(v.now.UnixMilli()-v.NowMS(), 0)
	for _, l := range v.Leases() {
		j := v.holderOf(l)
		if j == nil || len(l.Devices) == 0 {
			continue
		}
		p := periodOf(j, l.AcquiredAtMS)
		if d := v.Device(l.Devices[0]); d != nil {
			if freeMS := v.ExpectedFreeMS(d, v.now.UnixMilli()-offset); freeMS != 0 {
				p.End = optionalTime(max(freeMS+offset, v.now.UnixMilli()))
			}
		}
		v.endAtPreemption(&p, j)
		v.endAtDrain(&p, j)
		add(l.Devices, p)
	}
	v.addExpected(to, add)
	out := wire.Timeline{From: from.UTC().Truncate(time.Second), Now: v.now.UTC().Truncate(time.Second), To: to.UTC().Truncate(time.Second), Devices: []wire.DeviceTimeline{}}
	of := query.Get("of")
	list := v.Devices
	if model.IsSlot(of) {
		list = v.Slots
	}
	for _, d := range list() {
		if of != "" && of != d.ID && of != d.Host {
			continue
		}
		lane := append([]wire.Period{}, lanes[d.ID]...)
		for _, o := range d.Outages {
			if o.EndMS == 0 || o.EndMS >= from.UnixMilli() {
				lane = append(lane, wire.Period{Kind: wire.PeriodOut, Start: wireTime(o.StartMS), End: optionalTime(o.EndMS), Reason: o.Reason})
			}
		}
		slices.SortStableFunc(lane, func(a, b wire.Period) int { return a.Start.Compare(b.Start) })
		out.Devices = append(out.Devices, wire.DeviceTimeline{DeviceID: d.ID, Rack: v.RackOf(d.Host), Periods: lane})
	}
	return out, nil
}

func periodOf(j *model.Job, startMS int64) wire.Period {
	p := wire.Period{Kind: wire.PeriodJob, Start: wireTime(startMS), JobID: j.ID(), Submitter: j.Submitter, Name: j.Name, Preemptible: j.Preemptible}
	if j.State.Terminal() {
		p.State, p.Code, p.Message = j.State.String(), j.EndCode().String(), logtext.OneLine(oldtext.Reword(j.EndText()), logtext.MaxShownText)
	}
	if j.Kind == model.KindHold {
		p.Kind, p.Reason = wire.PeriodHold, j.Note
	}
	if j.Hosts > 1 {
		p.Hosts, p.Rank = int(j.Hosts), int(j.Rank)
	}
	if j.InArray() {
		p.Array = model.ArrayID(j.Array)
	}
	if j.Idle != nil {
		p.IdleSince = optionalTime(j.Idle.SinceMS)
	}
	return p
}

// addExpected adds the queued jobs that are expected to start before a time.
func (v *view) addExpected(before time.Time, add func(devices []string, p wire.Period)) {
	forecast, n := v.forecasts.of(v), 0
	for j := range v.ClaimantsFirst(v.Queued()) {
		if n++; n > fsm.MaxForecast {
			return
		}
		start := forecast.StartOf(j)
		if start.AtMS == 0 || start.AtMS >= before.UnixMilli() {
			continue
		}
		p := periodOf(j, max(start.AtMS, v.now.UnixMilli()))
		p.Kind, p.End = wire.PeriodExpected, optionalTime(start.EndMS)
		v.endAtPreemption(&p, j)
		add(start.Devices, p)
	}
}

// queue responds with the next jobs, and why they wait.
func (v *view) queue(r *http.Request, who auth.Identity) (any, error) {
	query := queryOf(r)
	limit, byArray := query.int("limit", 1, maxQueue, defaultQueue), query.bool("by_array", false)
	if query.err != nil {
		return nil, query.err
	}
	if byArray {
		return v.queueByArray(who, int(limit)), nil
	}
	out := wire.Queue{Total: v.Counts().Queued, Jobs: []wire.JobView{}}
	position := 0
	for j := range v.ClaimantsFirst(v.AllQueued()) {
		if len(out.Jobs) == int(limit) {
			break
		}
		one := wire.JobView{Job: wireJob(who, j), Waiting: v.waitingSeenBy(who, j)}
		if j.InQueue() {
			position++
			one.QueuePosition = position
		}
		out.Jobs = append(out.Jobs, one)
	}
	return out, nil
}

// duration returns a duration between 0 and longest, such as 12h or 7d.
func (q *query) duration(name string, longest, otherwise time.Duration) time.Duration {
	text := q.Get(name)
	if text == "" {
		return otherwise
	}
	d, err := model.ParseDuration(text)
	if err != nil {
		q.err = cmp.Or(q.err, error(badRequest("%s: %v", name, err)))
	} else if d < 0 || d > longest {
		q.err = cmp.Or(q.err, error(badRequest("%s is %q; use a duration up to %s, such as 90m or 12h", name, text, longest)))
	}
	return d
}
