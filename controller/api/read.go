package api

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/controller/api/auth"
	"rcd/fsm"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// view is the lease table at the time of a request.
type view struct {
	*fsm.View
	info  ReadInfo
	now   time.Time
	stale bool

	forecasts *forecasts
}

// viewOnce reads the state once, without waiting for a leader.
func (s *server) viewOnce(ctx context.Context, o ReadOptions) (*view, error) {
	leader := s.backend.Leader()
	ctx, done := whileLeader(ctx, leader, raftnode.ErrNotLeader)
	defer done()
	table, info, err := s.backend.Read(ctx, o)
	if err != nil {
		return nil, err
	}
	if table.Index() == 0 {
		// A controller without state would show an empty cluster as the truth.
		return nil, raftnode.ErrNotReady
	}
	now := info.Now
	if now.IsZero() {
		now = time.UnixMilli(table.NowMS())
	}
	return &view{View: table, info: info, now: now, stale: o.Stale, forecasts: &s.forecasts}, nil
}

// viewFor reads the state with the requested consistency, with retries until the deadline.
func (s *server) viewFor(r *http.Request, contacts bool) (*view, error) {
	stale, err := parseStale(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), requestDeadline)
	defer cancel()
	return s.viewAt(ctx, r, ReadOptions{Stale: stale, Contacts: contacts})
}

// viewAt reads the state for a request, with retries until ctx ends.
func (s *server) viewAt(ctx context.Context, r *http.Request, o ReadOptions) (*view, error) {
	for {
		if err := s.ifHalted(); err != nil && !s.internal {
			return nil, err
		}
		v, err := s.viewOnce(ctx, o)
		if err == nil {
			return v, nil
		}
		var refused *refusal
		switch {
		case errors.As(err, &refused), errors.Is(err, raftnode.ErrOverloaded):
			return nil, err
		case s.internal:
			return nil, err
		case errors.Is(err, raftnode.ErrClosed):
			return nil, refuse(wire.CodeNoLeader,
				"controller %s is shutting down; use another controller", s.NodeID).with(steps.ShowPeers)
		case o.Stale && errors.Is(err, raftnode.ErrNotReady) && s.backend.Leader().ID == "":
			return nil, s.noLeader(ctx) // a stale read does not wait for an election
		case !pause(ctx):
			s.Logger.Debug("read timed out", "path", r.URL.Path, "err", err)
			return nil, s.noLeader(ctx)
		}
	}
}

func parseStale(r *http.Request) (bool, error) {
	q := queryOf(r)
	stale := q.bool("stale", false)
	switch level := q.Get("consistency"); strings.ToLower(level) {
	case "":
		return stale, q.err
	case "stale":
		return true, q.err
	case "linearizable":
		return false, q.err
	default:
		return false, badRequest("consistency %q is unknown; use stale or linearizable", level)
	}
}

// query contains the parameters of a request. err is the first error of a method.
type query struct {
	url.Values
	err error
}

func queryOf(r *http.Request) *query { return &query{Values: r.URL.Query()} }

func (q *query) bool(name string, otherwise bool) bool {
	text := q.Get(name)
	if text == "" {
		return otherwise
	}
	value, err := typed.Bool(text)
	if err != nil {
		q.err = cmp.Or(q.err, error(badRequest("%s is %q; use true or false", name, text)))
	}
	return value
}

// int returns a decimal number between low and high.
func (q *query) int(name string, low, high, otherwise int64) int64 {
	text := q.Get(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < low || n > high || text[0] == '+' {
		q.err = cmp.Or(q.err, error(badRequest("%s is %q; use a number from %d to %d", name, text, low, high)))
	}
	return n
}

// viewJob returns the state and the job in the path of a request.
func (s *server) viewJob(r *http.Request) (*view, *model.Job, error) {
	v, err := s.viewFor(r, false)
	if err != nil {
		return nil, nil, err
	}
	job, err := v.job(r.PathValue("id"))
	return v, job, err
}

// reply returns the response to a read.
func (v *view) reply(w http.ResponseWriter, body any) reply {
	setDate(w, v.now)
	if v.stale {
		w.Header().Set(wire.HeaderAge, strconv.FormatInt(v.info.Age.Milliseconds(), 10))
		if v.info.Contacts != nil && v.info.ContactsAge >= 0 {
			w.Header().Set(wire.HeaderContactAge, strconv.FormatInt(v.info.ContactsAge.Milliseconds(), 10))
		}
	}
	return reply{status: http.StatusOK, body: body, index: v.Index(), leader: v.info.Leader}
}

// setDate makes the time of the cluster that of a response. Clients compute ages from it.
func setDate(w http.ResponseWriter, now time.Time) {
	w.Header().Set("Date", now.UTC().Format(http.TimeFormat))
}

// maxCandidates limits the jobs that the error for an ambiguous ID lists.
const maxCandidates = 5

// job returns the job with an ID; see fsm.View.ResolveJob.
func (v *view) job(id string) (*model.Job, error) {
	if err := v.arrayForJob(id); err != nil {
		return nil, err
	}
	job, err := v.ResolveJob(id)
	switch {
	case err == nil:
		return job, nil
	case errors.Is(err, fsm.ErrAmbiguous):
		return nil, refuse(wire.CodeAmbiguous,
			"%q matches more than one job%s; use more characters of the ID", id, v.candidates(id))
	case errors.Is(err, fsm.ErrNotFound) && v.Service(id) != nil:
		return nil, refuse(wire.CodeNotFound, "%q is a service, not a job", id).
			with(suggest.RC("Show its job", "service", "show", id), suggest.RC("Stop it", "service", "stop", id))
	case errors.Is(err, fsm.ErrNotFound):
		return nil, v.noSuchJob(id)
	}
	return nil, err
}

// noSuchJob returns the refusal for a word that is the ID of no job. It can be the number or the name of one.
func (v *view) noSuchJob(word string) error {
	if gone := v.GoneMessage(word); !gone.IsZero() {
		return refuseWith(wire.CodeNotFound, gone)
	}
	if n, ok := model.ParseJobID("j-" + word); ok && v.Job(n) != nil {
		return refuse(wire.CodeNotFound, "no such job %q; use the ID %s", word, model.JobID(n)).with(steps.ShowJob(model.JobID(n)))
	}
	if named := v.Jobs(fsm.JobFilter{Name: word, Limit: 1}); word != "" && len(named) > 0 {
		return refuse(wire.CodeNotFound, "%q is the name of a job, not an ID such as %s",
			word, named[0].ID()).with(suggest.RC("List the IDs", "jobs", "--name="+word))
	}
	return refuse(wire.CodeNotFound, "no such job %q", word).with(steps.ListJobs)
}

// exactJob returns the job with exactly this ID, for requests that change it.
func (v *view) exactJob(id string) (*model.Job, error) {
	if n, ok := model.ParseJobID(id); ok {
		if job := v.Job(n); job != nil {
			return job, nil
		}
	}
	if _, err := v.ResolveJob(id); errors.Is(err, fsm.ErrNotFound) {
		return v.job(id)
	}
	return nil, refuse(wire.CodeNotFound,
		"no such job %q; to change a job, use its complete ID", id).with(steps.ListJobs)
}

// candidates lists some recent jobs whose IDs begin with prefix.
func (v *view) candidates(prefix string) string {
	var ids []string
	for _, job := range v.Jobs(fsm.JobFilter{Limit: fsm.MaxListed}) {
		if strings.HasPrefix(job.ID(), prefix) && len(ids) < maxCandidates {
			ids = append(ids, job.ID())
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return " (" + strings.Join(ids, ", ") + ", …)"
}

// Limits of the job listing.
const (
	defaultJobs = 20
	maxJobs     = 200
	// maxJoinedBytes is the size of a response above which it gets no further page.
	maxJoinedBytes = 2 << 20

	// recentJobs is the number of jobs in the description of a device.
	recentJobs = 5
)

func (s *server) whoami(w http.ResponseWriter, _ *http.Request, who auth.Identity) error {
	body := wire.Whoami{Role: who.Role.String(), Name: who.Name, Job: s.actingFor(who)}
	if body.Job == "" && who.Role != model.RoleCaller {
		body.ClusterID = s.backend.BackupHeader().Cluster
	}
	return s.send(w, reply{status: http.StatusOK, body: body})
}

// show returns the handler of a route that reads the lease table. If the query contains an index, it
// first waits for a change.
func (s *server) show(route route) handler {
	return func(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
		v, err := s.viewWhen(r, who, route.contacts, route.changes)
		if err != nil {
			return err
		}
		if err := takeSlot(r.Context()); err != nil {
			return err
		}
		body, err := route.show(v, r, who)
		if err != nil {
			return err
		}
		return s.send(w, v.reply(w, body))
	}
}

func (v *view) listJobs(r *http.Request, who auth.Identity) (any, error) {
	list, filter, err := parseJobs(r)
	if err != nil {
		return nil, err
	}
	query := queryOf(r)
	pages := query.int("pages", 1, wire.MaxJoinedPages, 1)
	if query.err != nil {
		return nil, query.err
	}
	out := v.pageOfJobs(who, list, filter)
	for last, bytes := out, 0; pages > 1 && last.NextCursor != ""; pages-- {
		text, err := json.Marshal(last)
		if bytes += len(text); err != nil || bytes > maxJoinedBytes {
			break
		}
		list, _ = parseCursor(last.NextCursor) // it was just made
		filter.Before = list.Before
		last = v.pageOfJobs(who, list, filter)
		out.Jobs, out.Arrays, out.NextCursor = append(out.Jobs, last.Jobs...), append(out.Arrays, last.Arrays...), last.NextCursor
	}
	return out, nil
}

func (v *view) pageOfJobs(who auth.Identity, list cursor, filter fsm.JobFilter) wire.JobList {
	rows := v.Jobs(filter)
	out := wire.JobList{Jobs: v.shownJobs(who, rows), NextCursor: v.nextCursor(list, filter, rows)}
	for i, j := range rows {
		out.Jobs[i].LimitOfDevice = inheritsLimit(j)
		if filter.ByArray && j.InArray() {
			a := v.Array(j.Array)
			out.Arrays = append(out.Arrays, wire.ListedArray{Array: v.wireArray(a), StartedAt: optionalTime(a.First.StartedAtMS)})
		}
	}
	return out
}

func (s *server) showJob(v *view, r *http.Request, who auth.Identity) (any, error) {
	job, err := v.job(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return s.jobView(r.Context(), v, job, who), nil
}

func (s *server) jobView(ctx context.Context, v *view, job *model.Job, who auth.Identity) wire.JobView {
	s.addContacts(ctx, v, job)
	out := wire.JobView{
		Job: v.shownJob(who, job), QueuePosition: v.QueuePosition(job.Number), Waiting: v.waitingSeenBy(who, job),
		SharedAccount: v.sharesAccount(job), RetryAt: v.retryAt(job), Drain: v.jobDrain(job),
	}
	out.NoContactSince, out.LastContactUnknown = v.noContactSince(job)
	out.Job.Cards = v.cardsOf(job)
	out.Job.LimitOfDevice = inheritsLimit(job)
	out.Job.RepeatedBy = v.repeatedBy(model.Dependency{Job: job.FirstRank()})
	if failed := v.failedJobOf(job); failed != job {
		out.Job.HeldFor = serviceOf(failed)
	}
	if job.Hosts > 1 {
		out.Ranks, out.Job.Work = v.shownJobs(who, v.Ranks(job)), v.applyKeep(wireWork(who, v.Ranks(job)), v.Ranks(job)...)
		out.Job.UnopenedGPU = v.firstUnopenedGPU(who, job.FirstRank(), uint64(job.Hosts))
	}
	return out
}

func (v *view) listDevices(r *http.Request, who auth.Identity) ([]wire.DeviceView, error) {
	query := queryOf(r)
	q := wire.DeviceQuery{
		Slots: query.bool("slots", false), Prefix: query.Get("prefix"), Use: wire.DeviceUse(strings.ToLower(query.Get("use"))),
		Limit: int(query.int("limit", 1, math.MaxInt32, math.MaxInt32)),
	}
	if ids := query.Get("ids"); ids != "" {
		q.IDs = strings.Split(ids, ",")
	}
	switch {
	case query.err != nil:
		return nil, query.err
	case q.Use != "" && q.Use != wire.UseFree && q.Use != wire.UseOutside:
		return nil, badRequest("use %q is unknown; use free or outside", query.Get("use"))
	case len(q.IDs) > wire.MaxRowIDs:
		return nil, badRequest("ids has more than %d devices; omit it to list all", wire.MaxRowIDs)
	}
	out := []wire.DeviceView{}
	for d := range v.DevicesWithPrefix(q.Prefix) {
		if d.IsSlot() != q.Slots || !q.SelectsID(d.ID) || q.Use != "" && d.Lease != 0 {
			continue
		}
		if one := v.deviceView(d, who); q.Selects(&one) {
			out = append(out, one)
		}
		if len(out) == q.Limit {
			break
		}
	}
	return out, nil
}

func (v *view) state(_ *http.Request, who auth.Identity) (any, error) {
	queued := slices.Collect(v.AllQueued())
	out := wire.State{
		Devices:              v.deviceViews(v.Devices()),
		Jobs:                 v.shownJobs(who, v.Active()),
		Queued:               []wire.Job{},
		QueuedWaitingSeconds: make(map[string]int64, len(queued)),
		ExpectedStarts:       map[string]wire.ExpectedStart{},
		Arrays:               v.wireArrays(),
	}
	for i, job := range queued {
		if i < fsm.MaxForecast || len(job.Claim) > 0 {
			out.ExpectedStarts[job.ID()] = v.expectedStart(job)
		}
		out.QueuedWaitingSeconds[job.ID()] = v.secondsSinceMS(job.QueuedAtMS)
	}
	return &stateBody{rest: out, queued: queued, who: who}, nil
}

// cursor is the position of a listing of jobs together with its filters, so that the next page
// belongs to the same list. The position is a job number, so that new and pruned jobs do not shift
// the pages.
type cursor struct {
	Before    uint64 `json:"b"`
	Limit     int    `json:"l"`
	Device    string `json:"d,omitempty"`
	Submitter string `json:"s,omitempty"`
	State     string `json:"t,omitempty"`
	Hold      string `json:"h,omitempty"`
	Array     string `json:"a,omitempty"`
	Name      string `json:"n,omitempty"`
	ByArray   bool   `json:"y,omitempty"`
}

// longestCursor limits the input to decode, in bytes. Names have at most a few hundred bytes.
const longestCursor = 4096

func (c cursor) String() string {
	raw, err := json.Marshal(c)
	if err != nil {
		panic("api: encode cursor: " + err.Error())
	}
	return base64.RawURLEncoding.EncodeToString(raw)
}

// parseJobs reads the filters of a listing. A cursor contains them; the query may repeat them but
// not change them.
func parseJobs(r *http.Request) (cursor, fsm.JobFilter, error) {
	var none fsm.JobFilter
	query := queryOf(r)
	list := cursor{Limit: int(query.int("limit", 1, maxJobs, defaultJobs)), Device: query.Get("device"), Submitter: query.Get("submitter"), State: query.Get("state"), Hold: query.Get("hold"), Name: query.Get("name"), Array: query.Get("array")}
	if list.ByArray = query.bool("by_array", false); query.err != nil {
		return cursor{}, none, query.err
	}
	if text := query.Get("cursor"); text != "" {
		from, ok := parseCursor(text)
		if !ok {
			return cursor{}, none, badRequest("invalid cursor; use next_cursor of the previous page, or omit it to start with the newest job")
		}
		for _, given := range [][2]string{{list.Device, from.Device}, {list.Submitter, from.Submitter}, {list.State, from.State}, {list.Hold, from.Hold}, {list.Name, from.Name}, {list.Array, from.Array}} {
			if given[0] != "" && given[0] != given[1] {
				return cursor{}, none, badRequest("the cursor belongs to a list with other filters; omit the filters, or start again without the cursor")
			}
		}
		if query.Get("limit") != "" {
			from.Limit = list.Limit
		}
		from.ByArray = from.ByArray || list.ByArray
		list = from
	}
	filter := fsm.JobFilter{Limit: list.Limit, Device: list.Device, Submitter: list.Submitter, Name: list.Name, Before: list.Before, ByArray: list.ByArray}
	if list.State != "" {
		state, ok := model.ParseJobState(list.State)
		if !ok {
			return cursor{}, none, badRequest("state %q is unknown; use queued, assigned, running, succeeded, failed, killed or lost", list.State)
		}
		filter.State = &state
	}
	if list.Hold != "" {
		hold, ok := model.ParseJobID(list.Hold)
		if !ok {
			return cursor{}, none, badRequest("no such hold %q; use the complete ID of a hold", list.Hold).with(steps.ListJobs)
		}
		filter.Hold = hold
	}
	if list.Array != "" {
		array, ok := model.ParseArrayID(list.Array)
		if !ok {
			return cursor{}, none, badRequest("%q is not the ID of an array; use one such as a-12", list.Array)
		}
		filter.Array = array
	}
	return list, filter, nil
}

func parseCursor(text string) (cursor, bool) {
	var c cursor
	if len(text) > longestCursor {
		return c, false
	}
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || json.Unmarshal(raw, &c) != nil {
		return c, false
	}
	return c, c.Before > 0 && c.Limit >= 1 && c.Limit <= maxJobs
}

// nextCursor returns the cursor of the page after rows, or "" if rows is the last page.
func (v *view) nextCursor(list cursor, filter fsm.JobFilter, rows []*model.Job) string {
	if len(rows) < list.Limit {
		return ""
	}
	list.Before = v.NextBefore(filter, rows[len(rows)-1])
	filter.Before, filter.Limit = list.Before, 1
	if len(v.Jobs(filter)) == 0 {
		return ""
	}
	return list.String()
}

// describe responds with all information about a device.
func (v *view) describe(r *http.Request, who auth.Identity) (*wire.Describe, error) {
	id := r.PathValue("id")
	device, err := v.device(id)
	if err != nil {
		return nil, err
	}
	about := v.deviceView(device, who)
	jobs := v.Jobs(fsm.JobFilter{Limit: recentJobs + 1, Device: id, NoTransfers: true})
	out := wire.Describe{
		DeviceView:      about,
		Labels:          about.Device.Labels,
		LabelAgeSeconds: map[string]int64{},
		RecentJobs:      v.shownJobs(who, jobs[:min(len(jobs), recentJobs)]),
		MoreJobs:        len(jobs) > recentJobs,
		Through:         v.info.Through[device.Host],
		Account:         string(device.Account()),
	}
	out.MaxRuntimeSeconds = device.MaxRuntimeS
	for _, l := range out.Labels {
		out.LabelAgeSeconds[l.Key+"/"+l.Source] = v.seconds(l.UpdatedAt)
	}
	v.describeSheet(device, &out)
	v.describeRecovery(device, &out)
	return &out, nil
}

// device returns the device with an ID.
func (v *view) device(id string) (*model.Device, error) {
	if d := v.Device(id); d != nil {
		return d, nil
	}
	for d := range v.DevicesWithPrefix(id + "-") {
		if gpu, _ := model.GPUOf(d.ID); gpu == id && d.IsPart() {
			return nil, refuse(wire.CodeNotFound, "%s", wire.DividedText(id, d.ID)).with(steps.ListDevices)
		}
	}
	return nil, refuse(wire.CodeNotFound, "no such device %q", id).with(steps.ListDevices)
}

func (v *view) describeSheet(device *model.Device, out *wire.Describe) {
	sheet := v.Sheet(device)
	if sheet == nil {
		return
	}
	age := v.secondsSinceMS(sheet.UpdatedAtMS)
	out.Sheet, out.SheetUpdatedAt, out.SheetAgeSeconds = sheet.Body, wireTime(sheet.UpdatedAtMS), &age
	out.SheetIsHostWide = sheet.Name == ""
	if host := v.Sheet(&model.Device{ID: model.DeviceID(device.Host, ""), Host: device.Host}); host != nil && !out.SheetIsHostWide {
		out.HostSheet, out.HostSheetAgeSeconds = host.Body, new(v.secondsSinceMS(host.UpdatedAtMS))
	}
}

// describeRecovery adds whether a quarantine of the device can end automatically.
func (v *view) describeRecovery(device *model.Device, out *wire.Describe) {
	if history, err := v.RecoveryHistory(device.ID); err == nil {
		out.RecoveriesRemaining, out.RecoveryWindowSeconds = history.Remaining, history.WindowMS/1000
		for _, r := range history.Recoveries {
			out.Recoveries = append(out.Recoveries, wire.DeviceRecovery{At: wireTime(r.AtMS), AgeSeconds: v.secondsSinceMS(r.AtMS), Reason: r.Reason.String()})
		}
		out.AutomaticReturns, out.AutomaticReturnsLeft, out.AutomaticReturnsWindow = out.Recoveries, new(out.RecoveriesRemaining), new(out.RecoveryWindowSeconds)
	}
	if agent := v.Agent(device.Host); agent != nil {
		out.ManualClear, out.ProofDetail = agent.ManualClear, agent.ProofDetail
	}
}
