package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html/template"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/internal/textfmt"
	"rcd/wire"
)

const (
	queueOnOverview = 12
	eventsShown     = 12
	jobsOnPage      = 50
	// gpuTimeout limits how long a page waits for the use of GPUs, which the browser also requests later.
	gpuTimeout = time.Second
	// searchedJobs limits the jobs that a search for a text reads, newest first.
	searchedJobs = 2000
)

// inParallel runs functions at the same time and returns the first error in their order.
func inParallel(work ...func() error) error {
	errs := make([]error, len(work))
	var wait sync.WaitGroup
	for i, f := range work {
		wait.Go(func() { errs[i] = f() })
	}
	wait.Wait()
	return cmp.Or(errs...)
}

// into returns a function that stores the result of a request.
func into[T any](v *visit, to *T, read func(context.Context) (T, error)) func() error {
	return func() (err error) {
		*to, err = read(v.ctx)
		return err
	}
}

// overviewPage answers, in this order: is the cluster healthy, can I have a device, what needs a person, who
// uses what, and why does my job wait.
type overviewPage struct {
	Status  *wire.Status
	Spare   int // controllers that may fail
	Today   wire.UsageRow
	Needs   []need
	Lanes   template.HTML
	Back    string
	Choices []string
	Queue   *wire.Queue
	Events  []happening
	Longest *time.Time // when the job that waits longest was queued
	MayHold bool
}

// need is a condition that needs a person, with the action that resolves it.
type need struct {
	Text    string
	Since   *time.Time
	Serious bool
	Action  string // path of a POST, or ""
	Button  string
	Link    string // a page that shows more
	Command string
}

// happening is a line in the list of recent events.
type happening struct {
	At   time.Time
	Who  string
	Text string
	Job  string
	// Array is that of the job. Each has only its latest event in the list.
	Array string
}

func (v *visit) overview() (any, error) {
	v.title = "Overview"
	p := overviewPage{Choices: []string{"6h", "12h", "24h"}, Back: cmp.Or(v.r.URL.Query().Get("back"), "12h")}
	var timeline *wire.Timeline
	var today *wire.Usage
	err := inParallel(
		into(v, &p.Status, func(ctx context.Context) (*wire.Status, error) { return v.Client.Status(ctx, "") }),
		into(v, &timeline, func(ctx context.Context) (*wire.Timeline, error) { return v.Timeline(ctx, p.Back, "") }),
		into(v, &p.Queue, func(ctx context.Context) (*wire.Queue, error) { return v.QueueByArray(ctx, queueOnOverview) }),
		into(v, &today, func(ctx context.Context) (*wire.Usage, error) { return v.Client.Usage(ctx, "user", "1d", false) }),
	)
	if err != nil {
		return nil, err
	}
	p.Today, p.Spare = today.Total, max(p.Status.Controllers.Reachable-p.Status.Controllers.Needed, 0)
	next := slices.Clone(p.Queue.Jobs)
	for _, a := range p.Queue.Arrays {
		if a.Next != nil {
			next = append(next, *a.Next)
		}
	}
	for _, j := range next {
		if at := j.Job.QueuedAt; at != nil && (p.Longest == nil || at.Before(*p.Longest)) {
			p.Longest = at
		}
	}
	p.MayHold = v.me.Role != "viewer" && !v.stale
	p.Needs = v.needs(p.Status, timeline)
	p.Events = recent(p.Status, timeline)
	p.Lanes = lanes(timeline, v.name)
	return p, nil
}

// needs lists what needs a person: the problems of the cluster, and devices that are held but idle.
func (v *visit) needs(s *wire.Status, t *wire.Timeline) (all []need) {
	for _, p := range s.OwnProblems() {
		n := need{Text: p.Message, Since: p.Since, Serious: !p.Minor(), Command: p.Command}
		switch {
		case len(p.Devices) == 1 && (p.ReturnsByItself || p.Code == wire.ProblemUsedOutside):
			n.Link = pathOf("devices", p.Devices[0])
		case len(p.Devices) == 1 && v.admin() && !v.stale:
			n.Action, n.Button, n.Command = pathOf("devices", p.Devices[0], "clear"), "Return to the pool", ""
			n.Link = pathOf("devices", p.Devices[0])
		case len(p.Devices) > 0:
			host, _, _ := strings.Cut(p.Devices[0], ":")
			n.Link = pathOf("hosts", host)
		case p.Code == wire.ProblemRackSilent:
			n.Link = rackLink(p.Rack)
		case p.Host != "":
			n.Link = pathOf("hosts", p.Host)
		default:
			n.Link = "/cluster"
		}
		all = append(all, n)
	}
	seen := map[string]bool{}
	for _, d := range t.Devices {
		for _, p := range d.Periods {
			if p.IdleSince != nil && !seen[p.JobID] {
				seen[p.JobID] = true
				all = append(all, need{
					Text: fmt.Sprintf("%s does not use %s", p.Submitter, d.DeviceID), Since: p.IdleSince, Link: pathOf("jobs", p.JobID),
				})
			}
		}
	}
	return all
}

// recent lists the latest changes of the cluster and of jobs, newest first.
func recent(s *wire.Status, t *wire.Timeline) (last []happening) {
	add := func(h happening) {
		if len(last) == eventsShown && !h.At.After(last[eventsShown-1].At) {
			return // there can be thousands
		}
		if i := slices.IndexFunc(last, func(other happening) bool { return h.Array != "" && other.Array == h.Array }); i >= 0 {
			if h.At.Before(last[i].At) {
				return
			}
			last = slices.Delete(last, i, i+1)
		}
		at, _ := slices.BinarySearchFunc(last, h.At, func(other happening, at time.Time) int { return cmp.Or(at.Compare(other.At), -1) })
		last = slices.Insert(last, at, h)
		last = last[:min(len(last), eventsShown)]
	}
	for _, c := range s.Changes {
		add(happening{At: c.At, Text: c.Message})
	}
	seen := map[string]bool{}
	for _, d := range t.Devices {
		for _, p := range d.Periods {
			if p.JobID == "" || p.Kind == wire.PeriodExpected || seen[p.JobID] {
				continue
			}
			seen[p.JobID] = true
			verb := "started"
			if p.Kind == wire.PeriodHold {
				verb = "took"
			}
			add(happening{At: p.Start, Who: p.Submitter, Text: verb, Job: p.JobID, Array: p.Array})
			if p.End != nil && !p.End.After(t.Now) {
				add(happening{At: *p.End, Who: p.Submitter, Text: "is done with", Job: p.JobID, Array: p.Array})
			}
		}
	}
	return last
}

// jobsPage is a list of jobs, newest first.
type jobsPage struct {
	Jobs                                 []wire.Job
	State, Submitter, Device, Name, Text string // filters
	States                               []string
	Next                                 string // address of the next page, or ""
	Partial                              bool   // the search read only the newest jobs
}

func (v *visit) jobs() (any, error) {
	v.title = "Jobs"
	q := v.r.URL.Query()
	p := jobsPage{
		State: q.Get("state"), Submitter: q.Get("submitter"), Device: q.Get("device"), Name: strings.TrimSpace(q.Get("name")), Text: strings.TrimSpace(q.Get("q")),
		States: []string{"queued", "running", "succeeded", "failed", "killed", "lost"},
	}
	o := client.JobsOptions{Limit: jobsOnPage, State: p.State, Submitter: p.Submitter, Device: p.Device, Name: p.Name, Cursor: q.Get("cursor")}
	if p.Text == "" {
		list, _, err := v.JobsSince(v.ctx, o, client.Since{})
		if err != nil {
			return nil, err
		}
		if p.Jobs = list.Jobs; list.NextCursor != "" {
			q.Set("cursor", list.NextCursor)
			p.Next = "/jobs?" + q.Encode()
		}
		return p, nil
	}
	read, text := 0, strings.ToLower(p.Text)
	o.Limit = 200
	err := v.EachJob(v.ctx, o, func(j *wire.Job) bool {
		if strings.Contains(strings.ToLower(strings.Join([]string{j.ID, j.Name, j.Submitter, j.DeviceID, commandText(j)}, " ")), text) {
			p.Jobs = append(p.Jobs, *j)
		}
		read++
		p.Partial = read >= searchedJobs
		return !p.Partial && len(p.Jobs) < 2*jobsOnPage
	})
	return p, err
}

var jobID = regexp.MustCompile(`^(j-)?[0-9]+$`)

// search shows the page of the job, device, host or user with exactly this name, or the jobs that contain
// the text.
func (v *visit) search() (any, error) {
	text := strings.TrimSpace(v.r.URL.Query().Get("q"))
	if text == "" {
		return nil, redirect("/jobs")
	}
	if arrayID.MatchString(text) {
		return nil, redirect(pathOf("arrays", text))
	}
	if jobID.MatchString(text) {
		return nil, redirect(pathOf("jobs", "j-"+strings.TrimPrefix(text, "j-")))
	}
	hosts, err := v.Hosts(v.ctx)
	if err != nil {
		return nil, err
	}
	for _, h := range hosts {
		if h.Name == text {
			return nil, redirect(pathOf("hosts", text))
		}
		if slices.Contains(h.Devices, text) {
			return nil, redirect(pathOf("devices", text))
		}
	}
	if jobs, err := v.Jobs(v.ctx, client.JobsOptions{Limit: 1, Submitter: text}); err != nil || len(jobs) > 0 {
		return nil, cmp.Or(err, error(redirect(pathOf("users", text))))
	}
	if jobs, err := v.Jobs(v.ctx, client.JobsOptions{Limit: 1, Name: text}); err != nil || len(jobs) > 0 {
		return nil, cmp.Or(err, error(redirect(namedLink(text))))
	}
	return nil, redirect("/jobs?q=" + template.URLQueryEscaper(text))
}

// jobPage shows one job.
type jobPage struct {
	*wire.JobView
	Steps    []wire.WhyStep
	Hold     bool
	Active   bool
	Mine     bool // the person may stop it
	Left     *time.Time
	Done     int64 // part of the time limit that has passed, in percent
	Env      []string
	GPUs     []wire.GPUUse
	GPUsLate bool          // the host did not answer in time; the browser requests GPUs again
	Output   template.HTML // the last lines
	NoOutput string        // why there is none
}

// lastLines is the number of lines of output in a page without JavaScript.
const lastLines = 200

func (v *visit) job() (any, error) {
	id := v.r.PathValue("id")
	view, err := v.JobView(v.ctx, id)
	if err != nil {
		return nil, err
	}
	j := &view.Job
	v.title = strings.TrimSpace(j.ID + " " + j.Name)
	p := jobPage{JobView: view, Hold: j.Kind == "hold", Active: !client.Terminal(j), Mine: v.mine(j) && !v.stale, Env: j.EnvNames}
	for name := range j.Env {
		p.Env = append(p.Env, name)
	}
	slices.Sort(p.Env)
	if j.StartedAt != nil && j.MaxRuntimeSeconds > 0 && p.Active {
		end := j.StartedAt.Add(time.Duration(j.MaxRuntimeSeconds) * time.Second)
		p.Left, p.Done = &end, percent(int64(v.now().Sub(*j.StartedAt)/time.Second), j.MaxRuntimeSeconds)
	}
	_ = inParallel( // the page is useful without them
		func() error {
			why, err := v.Why(v.ctx, "", j.ID, 20)
			if err == nil {
				p.Steps = why.Steps
			}
			return nil
		},
		func() error {
			p.Output, p.NoOutput = v.tail(j)
			return nil
		},
		func() error {
			ctx, cancel := context.WithTimeout(v.ctx, gpuTimeout)
			defer cancel()
			if j.State == "running" && !v.stale {
				var err error
				p.GPUs, err = v.GPUs(ctx, j.ID)
				p.GPUsLate = err != nil
			}
			return nil
		},
	)
	return p, nil
}

// hostGroup is a host with its devices.
type hostGroup struct {
	wire.Host
	Devices []wire.DeviceView
}

type devicesPage struct {
	Racks       []rackGroup
	HasRacks    bool
	Free, Total int
	Text        string
	OnlyFree    bool
	MayHold     bool
}

// devices lists the devices by rack and host, with a filter for a text in their names and labels.
func (v *visit) devices() (any, error) {
	v.title = "Devices"
	q := v.r.URL.Query()
	p := devicesPage{Text: strings.TrimSpace(q.Get("q")), OnlyFree: q.Get("free") != "", MayHold: v.me.Role != "viewer" && !v.stale}
	hosts, err := v.groups()
	if err != nil {
		return nil, err
	}
	var shown []hostGroup
	for _, h := range hosts {
		p.HasRacks = p.HasRacks || h.Rack != ""
		all := h.Devices
		h.Devices = nil
		for _, d := range all {
			p.Total++
			free := isFree(&d) && d.UsedOutside == ""
			if free {
				p.Free++
			}
			if (free || !p.OnlyFree) && matches(&d, p.Text) {
				h.Devices = append(h.Devices, d)
			}
		}
		if len(h.Devices) > 0 || p.Text == "" && !p.OnlyFree {
			shown = append(shown, h)
		}
	}
	p.Racks = byRack(shown, hosts)
	return p, nil
}

func isFree(d *wire.DeviceView) bool {
	return d.Device.State == "ready" && d.Drain == nil && !d.NotDeclared
}

func matches(d *wire.DeviceView, text string) bool {
	words := []string{d.Device.ID, d.Holder}
	for _, l := range d.Device.Labels {
		words = append(words, l.Key+"="+l.Value)
	}
	return strings.Contains(strings.ToLower(strings.Join(words, " ")), strings.ToLower(text))
}

// groups returns the hosts with their devices.
func (v *visit) groups() ([]hostGroup, error) {
	var hosts []wire.Host
	var devices []wire.DeviceView
	if err := inParallel(into(v, &hosts, v.Hosts), into(v, &devices, v.Devices)); err != nil {
		return nil, err
	}
	all := make([]hostGroup, len(hosts))
	at := map[string]*hostGroup{}
	for i, h := range hosts {
		all[i] = hostGroup{Host: h}
		at[h.Name] = &all[i]
	}
	for _, d := range devices {
		if g := at[d.Device.Host]; g != nil {
			g.Devices = append(g.Devices, d)
		}
	}
	return all, nil
}

type devicePage struct {
	*wire.Describe
	Lanes template.HTML
	Out   []wire.Period // the last times out of the pool, newest first
	Steps []wire.WhyStep
	Free  bool
	Admin bool
}

func (v *visit) device() (any, error) {
	id := v.r.PathValue("id")
	v.title = id
	p := devicePage{Admin: v.admin() && !v.stale}
	var timeline *wire.Timeline
	err := inParallel(
		into(v, &p.Describe, func(ctx context.Context) (*wire.Describe, error) { return v.Client.Describe(ctx, id) }),
		into(v, &timeline, func(ctx context.Context) (*wire.Timeline, error) { return v.Timeline(ctx, "7d", id) }),
	)
	if err != nil {
		return nil, err
	}
	if why, err := v.Why(v.ctx, "", id, 10); err == nil {
		p.Steps = why.Steps
	}
	for _, d := range timeline.Devices {
		for _, period := range slices.Backward(d.Periods) {
			if period.Kind == wire.PeriodOut {
				p.Out = append(p.Out, period)
			}
		}
	}
	p.Free = isFree(&p.DeviceView)
	if timeline, err = v.Timeline(v.ctx, "24h", id); err != nil {
		return nil, err
	}
	p.Lanes = lanes(timeline, v.name)
	return p, nil
}

type hostPage struct {
	hostGroup
	Jobs  []wire.Job
	Lanes template.HTML
	Admin bool
}

func (v *visit) host() (any, error) {
	name := v.r.PathValue("name")
	v.title = name
	groups, err := v.groups()
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(groups, func(g hostGroup) bool { return g.Name == name })
	if at < 0 {
		return nil, &client.APIError{Status: 404, Code: wire.CodeNotFound, Message: fmt.Sprintf("There is no host %q.", name)}
	}
	p := hostPage{hostGroup: groups[at], Admin: v.admin() && !v.stale}
	timeline, err := v.Timeline(v.ctx, "24h", name)
	if err != nil {
		return nil, err
	}
	p.Lanes = lanes(timeline, v.name)
	for _, id := range p.Host.Jobs {
		if j, err := v.Job(v.ctx, id); err == nil { // it may have been deleted since
			p.Jobs = append(p.Jobs, *j)
		}
	}
	return p, nil
}

type userPage struct {
	Name  string
	Use   wire.UsageRow
	Jobs  []wire.Job
	Quota *int64
	InUse int64
}

func (v *visit) user() (any, error) {
	name := v.r.PathValue("name")
	v.title = name
	p := userPage{Name: name}
	var usage *wire.Usage
	var quotas []wire.Quota
	err := inParallel(
		into(v, &usage, func(ctx context.Context) (*wire.Usage, error) { return v.Client.Usage(ctx, "user", "30d", true) }),
		into(v, &p.Jobs, func(ctx context.Context) ([]wire.Job, error) {
			return v.Client.Jobs(ctx, client.JobsOptions{Submitter: name, Limit: jobsOnPage})
		}),
		into(v, &quotas, v.Quotas),
	)
	if err != nil {
		return nil, err
	}
	for _, row := range usage.Rows {
		if row.Name == name {
			p.Use = row
		}
	}
	for _, q := range quotas {
		if q.Devices != nil && (q.User == name || q.User == "*" && p.Quota == nil) {
			p.Quota = q.Devices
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
}

func (v *visit) usage() (any, error) {
	v.title = "Usage"
	q := v.r.URL.Query()
	p := usagePage{Since: cmp.Or(q.Get("since"), "30d"), Choices: []string{"7d", "30d", "90d"}}
	usage, err := v.Client.Usage(v.ctx, cmp.Or(q.Get("by"), "user"), p.Since, true)
	if err != nil {
		return nil, err
	}
	p.Usage, p.Chart = usage, days(usage)
	return p, nil
}

type clusterPage struct {
	Status  *wire.Status
	Raft    *wire.RaftStatus
	Members []member
	Racks   bool             // a controller has a rack; Members is grouped by them
	Log     []wire.RaftEntry // newest first
	Kind    string
}

// member is a controller with the build that it has reported.
type member struct {
	wire.RaftPeer
	Build string
	Lag   uint64 // entries behind the first
}

func (v *visit) cluster() (any, error) {
	v.title = "Cluster"
	p := clusterPage{Kind: v.r.URL.Query().Get("kind")}
	var peers []wire.RaftPeer
	var log *wire.RaftLog
	err := inParallel(
		into(v, &p.Status, func(ctx context.Context) (*wire.Status, error) { return v.Client.Status(ctx, "") }),
		into(v, &p.Raft, func(ctx context.Context) (*wire.RaftStatus, error) { return v.Client.RaftStatus(ctx, "") }),
		into(v, &peers, func(ctx context.Context) ([]wire.RaftPeer, error) { return v.Client.RaftPeers(ctx, "") }),
		into(v, &log, func(ctx context.Context) (*wire.RaftLog, error) {
			return v.Client.RaftLog(ctx, "", client.LogOptions{N: 30, Kind: p.Kind})
		}),
	)
	if err != nil {
		return nil, err
	}
	builds := map[string]string{}
	if members, err := v.Client.Members(v.ctx); err == nil {
		for _, m := range members.Members {
			builds[m.ID] = m.Build
		}
	}
	p.Racks = wire.GroupByRack(peers)
	last := uint64(0)
	for _, peer := range peers {
		last = max(last, peer.LastLog)
	}
	for _, peer := range peers {
		m := member{RaftPeer: peer, Build: builds[peer.ID]}
		if peer.Reachable {
			m.Lag = last - peer.Applied
		}
		p.Members = append(p.Members, m)
	}
	p.Log = log.Entries
	slices.Reverse(p.Log)
	return p, nil
}

type newHoldPage struct {
	Request string // ID, so that a double click takes one device
	Device  string // selected
	Free    []string
}

func (v *visit) newHold() (any, error) {
	v.title = "Take a device"
	p := newHoldPage{Device: v.r.URL.Query().Get("device"), Request: client.NewRequestID()}
	devices, err := v.Devices(v.ctx)
	for _, d := range devices {
		if isFree(&d) || d.Device.ID == p.Device {
			p.Free = append(p.Free, d.Device.ID)
		}
	}
	return p, err
}

// anyGPU and withoutGPU are the selectors of rc hold without a device: any GPU, or in a cluster without GPUs
// any device.
const (
	anyGPU     = "vram"
	withoutGPU = "!vram"
)

// submitterOf returns the person for a change of a job. For a token without a name, that is the submitter.
func (v *visit) submitterOf(id string) (string, error) {
	if v.name != "" {
		return v.name, nil
	}
	j, err := v.Job(v.ctx, id)
	if err != nil {
		return "", err
	}
	return j.Submitter, nil
}

// changeJob is an action on a job that then shows the job.
func (v *visit) changeJob(change func(id, submitter string) error) (string, error) {
	id := v.r.PathValue("id")
	submitter, err := v.submitterOf(id)
	if err != nil {
		return "", err
	}
	return pathOf("jobs", id), change(id, submitter)
}

func (v *visit) kill() (string, error) {
	return v.changeJob(func(id, submitter string) error { return v.Kill(v.ctx, id, submitter) })
}

func (v *visit) release() (string, error) {
	return v.changeJob(func(id, submitter string) error {
		_, err := v.Release(v.ctx, id, submitter, false)
		return err
	})
}

// extend adds hours to the time limit of a job.
func (v *visit) extend() (string, error) {
	hours, err := strconv.ParseFloat(v.r.PostFormValue("hours"), 64)
	if err != nil || hours <= 0 || hours > 10_000 {
		return "", badForm("Enter the number of hours, such as 2 or 0.5.")
	}
	return v.changeJob(func(id, submitter string) error {
		j, err := v.Job(v.ctx, id)
		if err != nil {
			return err
		}
		more := time.Duration(hours * float64(time.Hour))
		_, err = v.Extend(v.ctx, id, submitter, time.Duration(j.MaxRuntimeSeconds)*time.Second+more)
		return err
	})
}

func (v *visit) clear() (string, error) {
	id := v.r.PathValue("id")
	return pathOf("devices", id), v.Clear(v.ctx, id)
}

func (v *visit) drain() (string, error) {
	name := v.r.PathValue("name")
	return pathOf("hosts", name), v.Drain(v.ctx, name, client.DrainOptions{By: v.name, Reason: v.r.PostFormValue("reason")})
}

func (v *visit) undrain() (string, error) {
	name := v.r.PathValue("name")
	return pathOf("hosts", name), v.Undrain(v.ctx, name)
}

// hold reserves a device for the person and shows the hold.
func (v *visit) hold() (string, error) {
	hours, err := strconv.ParseFloat(v.r.PostFormValue("hours"), 64)
	if err != nil || hours <= 0 || hours > 10_000 {
		return "", badForm("Enter the number of hours, such as 2 or 0.5.")
	}
	if v.name == "" {
		return "", badForm("Your token has no name, so a hold would have no owner. Ask an administrator for a token with your name.")
	}
	o := client.SubmitOptions{
		RequestID: v.r.PostFormValue("request"), Kind: "hold", Submitter: v.name, DeviceID: v.r.PostFormValue("device"), Reason: v.r.PostFormValue("reason"),
		MaxRuntime: time.Duration(hours * float64(time.Hour)),
	}
	if o.DeviceID == "" {
		o.Selector = anyGPU
	}
	j, err := v.Submit(v.ctx, o)
	if refused, ok := errors.AsType[*client.APIError](err); ok && refused.Code == "no_matching_device" && o.Selector != "" {
		o.Selector = withoutGPU
		j, err = v.Submit(v.ctx, o)
	}
	if err != nil {
		return "", err
	}
	return pathOf("jobs", j.ID), nil
}

func badForm(text string) error {
	return &client.APIError{Status: 400, Code: wire.CodeBadRequest, Message: text}
}

// requested describes the devices for which a job waits.
func requested(j *wire.Job) string {
	n, hosts := max(j.Count, 1), ""
	if j.Hosts > 1 {
		hosts = fmt.Sprintf(" on each of %d hosts", j.Hosts)
	}
	if j.NoGPU && j.Selector != "" {
		return "a slot with " + j.Selector
	} else if j.NoGPU {
		return cmp.Or(j.DeviceID, "a slot")
	}
	switch j.Selector {
	case "":
		return j.DeviceID
	case anyGPU:
		return textfmt.Count(n, "GPU") + hosts
	case withoutGPU:
		return textfmt.Count(n, "device") + hosts
	}
	return textfmt.Count(n, "device") + " with " + j.Selector + hosts
}
