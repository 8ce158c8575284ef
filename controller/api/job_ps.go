package api

import (
	"context"
	"encoding/json"
	"iter"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/controller/api/auth"
	"rcd/fsm"
	"rcd/model"
	"rcd/wire"
)

// psParams are the parameters of GET /v1/ps, in the order in which they apply.
var psParams = []parameter{
	{"ended_within", "after the queue, also list jobs that finished within this duration, such as 5m; at most 7d", ""},
	{"submitter", "only this submitter's jobs", ""},
	{"name", "only jobs with exactly this name", ""},
	{"ids", "only these jobs: up to 200 complete IDs, separated by commas", ""},
	{"except", "exclude this submitter's jobs", ""},
	{"for_device", "only queued jobs that name this device, or name none and need one of its kind (a slot or not); selectors are not compared", ""},
	{"by_array", "one row for each array, in place of its members", false},
	{"in_queue", "only rows with a queue_place", false},
	{"by_submitter", "only the first row of each submitter", false},
	{"limit", "maximum number of rows, from 1 (default: all); the more field counts the omitted rows", 0},
	{"detail", "brief (the default), wide: with selector, priority and submitted_at, or full: with the whole job", ""},
}

func parsePs(r *http.Request) (q wire.RowQuery, f fsm.UnfinishedFilter, err error) {
	query := queryOf(r)
	q = wire.RowQuery{
		EndedWithin: query.duration("ended_within", longestBack, 0), Except: query.Get("except"), ForDevice: query.Get("for_device"),
		ByArray: query.bool("by_array", false), InQueue: query.bool("in_queue", false), BySubmitter: query.bool("by_submitter", false),
		Limit: int(query.int("limit", 1, math.MaxInt32, math.MaxInt32)), Detail: wire.RowDetail(strings.ToLower(query.Get("detail"))),
	}
	if !slices.Contains([]wire.RowDetail{"", wire.RowsBrief, wire.RowsWide, wire.RowsFull}, q.Detail) {
		return q, f, badRequest("detail %q is unknown; use brief, wide or full", query.Get("detail"))
	}
	f = fsm.UnfinishedFilter{Submitter: query.Get("submitter"), Name: query.Get("name")}
	if ids := query.Get("ids"); ids != "" {
		for id := range strings.SplitSeq(ids, ",") {
			number, ok := model.ParseJobID(id)
			if !ok {
				return q, f, badRequest("%q is not the ID of a job; use complete IDs such as j-12, separated by commas", id)
			}
			if f.Numbers = append(f.Numbers, number); len(f.Numbers) > wire.MaxRowIDs {
				return q, f, badRequest("ids has more than %d jobs; omit it to list all", wire.MaxRowIDs)
			}
		}
	}
	return q, f, query.err
}

// ps serves GET /v1/ps, which lists the jobs that have not ended. wire.State.Rows must produce the
// same rows from the response of GET /v1/state.
func (v *view) ps(r *http.Request, who auth.Identity) (any, error) {
	q, filter, err := parsePs(r)
	if err != nil {
		return nil, err
	}
	body := &psBody{v: v, query: q, queue: abridger{who: who}, started: map[uint64][]*model.Job{}}
	joined, submitters := map[uint64]bool{}, map[string]bool{}
	for at := range v.listed(filter, q.EndedWithin) {
		j, queued := at.Job, at.Position > 0
		if q.Except != "" && j.Submitter == q.Except {
			continue
		}
		if q.ForDevice != "" && (!queued || !q.MayUse(j.Pinned, j.NoGPU)) {
			continue
		}
		if q.ByArray && j.InArray() {
			hasClaim := queued && len(j.Claim) > 0
			if j.State.Active() || hasClaim {
				body.started[j.Array] = append(body.started[j.Array], j)
			}
			if joined[j.Array] {
				continue
			}
			joined[j.Array] = true
		}
		outsideQueue := q.InQueue && at.Place == 0
		if outsideQueue || submitters[j.Submitter] {
			continue
		}
		if q.BySubmitter {
			submitters[j.Submitter] = true
		}
		if len(body.listed) == q.Limit {
			body.more++
		} else {
			body.listed = append(body.listed, at)
		}
	}
	return body, nil
}

// listed yields the matching unfinished jobs, followed by the matching jobs that ended recently.
// within is how far back to look.
func (v *view) listed(f fsm.UnfinishedFilter, within time.Duration) iter.Seq[fsm.Listed] {
	return func(yield func(fsm.Listed) bool) {
		for at := range v.Unfinished(f) {
			if !yield(at) {
				return
			}
		}
		if within == 0 {
			return
		}
		// EndedAfter searches by cluster uptime, a clock that stops while there is no leader. It
		// can therefore return jobs that are too old, but never misses a recent one. Comparing
		// wall-clock times removes the old jobs.
		for j := range v.EndedAfter(v.UptimeMS() - within.Milliseconds()) {
			recent := j.FinishedAtMS >= v.now.Add(-within).UnixMilli()
			if recent && f.Selects(j) && !yield(fsm.Listed{Job: j}) {
				return
			}
		}
	}
}

// psBody is the response of GET /v1/ps. It encodes to the JSON of a wire.JobRows, but a few rows at
// a time, because encoding a long queue at once would stall other requests (see stateBody).
type psBody struct {
	v        *view
	query    wire.RowQuery
	listed   []fsm.Listed
	more     int
	started  map[uint64][]*model.Job // by array number, the jobs that have GPUs assigned or set aside
	queue    abridger
	forecast *fsm.Forecast // nil until a row needs it
	limits   limitWaits
}

// rowsInPart is the number of rows that are encoded at once. A row at the default level of detail
// has about 100 bytes.
const rowsInPart = 256

// encode returns the response's JSON as a list of chunks, to be written in order. It lets other
// reads run between the chunks.
func (b *psBody) encode(ctx context.Context) (parts [][]byte, err error) {
	defer signalWaiting(ctx)()
	kept := len(b.listed) * listedBytes
	parts = append(parts, []byte(`{"rows":[`))
	rows := make([]wire.JobRow, 0, min(len(b.listed), rowsInPart))
	for chunk := range slices.Chunk(b.listed, rowsInPart) {
		if err := yieldSlot(ctx, kept); err != nil {
			return nil, err
		}
		rows = rows[:0]
		for _, at := range chunk {
			rows = append(rows, b.row(at))
		}
		part, err := json.Marshal(rows)
		if err != nil {
			return nil, err
		}
		part = part[:len(part)-len("]")]
		if len(parts) == 1 {
			part = part[len("["):]
		} else {
			part[0] = ','
		}
		parts = append(parts, part)
		kept += len(part)
	}
	end := "]}\n"
	if b.more > 0 {
		end = `],"more":` + strconv.Itoa(b.more) + "}\n"
	}
	return append(parts, []byte(end)), nil
}

func (b *psBody) row(at fsm.Listed) (row wire.JobRow) {
	j, detail := at.Job, b.query.Detail
	switch {
	case at.Position == 0:
		row = new(b.v.shownJob(b.queue.who, j)).Row(detail)
	case detail != wire.RowsFull && j.Template == nil && j.Gates == 0:
		row = queuedRow(j, detail)
	default:
		row = new(b.queue.wireJob(j)).Row(detail)
	}
	row.QueuePlace, row.AtMax = at.Place, at.Position > 0 && b.limits.includes(b.v, j)
	inForecast := at.Position > 0 && at.Position <= fsm.MaxForecast
	if inForecast || len(j.Claim) > 0 {
		if start := b.forecasted().StartOf(j); start.AtMS != 0 || detail == wire.RowsFull {
			row.ExpectedStart = new(b.v.wireStart(start))
		}
	}
	if !b.query.ByArray || !j.InArray() {
		return row
	}
	var started []wire.JobRow
	for _, m := range b.started[j.Array] {
		if !m.State.Active() {
			started = append(started, wire.JobRow{Claim: m.Claim, ExpectedStart: new(b.v.wireStart(b.forecasted().StartOf(m)))})
			continue
		}
		started = append(started, wire.JobRow{
			DeviceID: m.Device(), StartedAt: optionalTime(m.StartedAtMS), NoContact: b.v.onUnreachableHost(m), UnopenedGPU: b.v.unopenedGPU(b.queue.who, m),
		})
	}
	first := row // copy, so that row escapes to the heap only for arrays
	return new(wireArray(b.v.Array(j.Array))).Row(&first, started, detail)
}

// forecasted returns the scheduler's prediction of when queued jobs will start, computing it on the
// first call.
func (b *psBody) forecasted() *fsm.Forecast {
	if b.forecast == nil {
		b.forecast = b.v.forecasts.of(b.v)
	}
	return b.forecast
}

// queuedRow builds the row for a queued job that was not generated from an array's template. The
// result is the same as that of wireJob(...).Row, but queuedRow skips the fields that a row does
// not show, which would dominate the cost of listing a long queue.
func queuedRow(j *model.Job, detail wire.RowDetail) wire.JobRow {
	row := wire.JobRow{
		ID: j.ID(), Submitter: j.Submitter, Command: j.Command, Name: j.Name, Reason: j.Note, Image: j.Image, DeviceID: j.Pinned, Service: serviceOf(j),
		StartedAt: optionalTime(j.StartedAtMS), BoundTo: j.BoundTo(),
		Preemptible: j.Preemptible, Preemptions: int(j.Preemptions), Requeue: j.Requeue, Requeues: int(j.Requeues),
	}
	if j.Work != nil {
		row.FetchFrom, row.AwaySince = j.Work.FetchFrom, optionalTime(j.Work.AwaySinceMS)
	}
	if j.Kind != model.KindJob {
		row.Kind = j.Kind.String()
	}
	if j.Hold != 0 {
		row.Hold = model.JobID(j.Hold)
	}
	if j.Count > 1 {
		row.Count = int(j.Count)
	}
	if j.Hosts > 1 {
		row.Hosts = int(j.Hosts)
	}
	if detail == wire.RowsWide {
		row.Selector, row.Priority, row.SubmittedAt = model.WithoutProtocol(j.Selector), int(j.Priority), new(wireTime(j.SubmittedAtMS))
	}
	return row
}
