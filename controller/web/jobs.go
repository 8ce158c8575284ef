package web

import (
	"cmp"
	"context"
	"fmt"
	"html/template"
	"net/url"
	"slices"
	"strings"

	"rcd/client"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

const (
	jobsOnPage = 50
	// A text search ends its page after reading searchedJobs, newest first, or finding hitsOnPage.
	searchedJobs = 2000
	hitsOnPage   = 100
	// maxJobsInResponse is the highest limit that the API accepts.
	maxJobsInResponse = 200
)

// jobsPage is a list of jobs, newest first.
type jobsPage struct {
	Jobs                                 []jobRow
	State, Submitter, Device, Name, Text string // filters
	States                               []string
	Next                                 string // address of the next page, or ""
	Paged                                bool   // there are earlier or later pages
}

// jobRow is a row in a list of jobs. If Array is set, it stands for that array, of which Job is a member.
type jobRow struct {
	Job   *wire.Job
	Array *wire.ListedArray
	// Earlier is the number of older jobs of the same service for which the row stands, and All the address
	// of a list with each of them. With AtLeast, the next page may have more.
	Earlier int
	AtLeast bool
	All     string

	lowerRanks []wire.Job // of a multi-node Job, in the order of the list; see joinRanks
}

// addRow appends a row, unless an earlier one has a job of the same service. A list of the jobs with one name has
// a row for each, because the row of a service links to it. As in rc jobs, copies and connections have none.
func addRow(rows []jobRow, row jobRow, o client.JobsOptions) []jobRow {
	j := row.Job
	if j.IsTransfer() {
		return rows
	}
	if addRank(rows, j) {
		return rows
	}
	if j.Service == "" || j.Kind != model.KindJob.String() || o.Name != "" {
		return append(rows, row)
	}
	at := slices.IndexFunc(rows, func(r jobRow) bool {
		return r.All != "" && r.Job.Service == j.Service && r.Job.Submitter == j.Submitter
	})
	if at < 0 {
		row.All = "/jobs?" + url.Values{"name": {cmp.Or(j.Name, j.Service)}, "submitter": {j.Submitter}}.Encode()
		return append(rows, row)
	}
	if j.Rank == 0 {
		rows[at].Earlier++
	}
	return rows
}

// listJobs returns a page of jobs, and the cursor of the next one. It reads on while copies and the restarts of
// services leave most of the page empty.
func (v *visit) listJobs(ctx context.Context, o client.JobsOptions) (rows []jobRow, next string, err error) {
	o.ByArray = o.Device == "" // the row of an array would not show what has run on the device
	for read := 0; ; {
		list, _, err := v.JobsSince(ctx, o, client.Since{})
		if err != nil {
			return nil, "", err
		}
		before := len(rows)
		for i := range list.Jobs {
			rows = addRow(rows, jobRow{Job: &list.Jobs[i], Array: list.ArrayOf(&list.Jobs[i])}, o)
		}
		read += len(list.Jobs)
		folded := len(rows)-before < len(list.Jobs)
		if o.Cursor = list.NextCursor; o.Cursor == "" || !folded || len(rows) >= jobsOnPage/2 || read >= searchedJobs {
			break
		}
		if len(rows) == before {
			o.Limit = maxJobsInResponse
		}
	}
	for i := range rows {
		rows[i].AtLeast = o.Cursor != ""
	}
	listsAllRanks := o.State == "" && o.Device == ""
	if last := len(rows) - 1; listsAllRanks && o.Cursor != "" && last > 0 && rows[last].lacksRanks() {
		rows = rows[:last] // the next page has its other ranks, and so its row
	}
	return v.joinRanks(ctx, rows, o.State), o.Cursor, nil
}

func (v *visit) jobs() (any, error) {
	v.title = "Jobs"
	q := v.r.URL.Query()
	filter := func(name string) string { return strings.TrimSpace(q.Get(name)) }
	p := jobsPage{
		State: filter("state"), Submitter: filter("submitter"), Device: filter("device"), Name: filter("name"), Text: filter("q"),
		States: []string{"queued", "running", "succeeded", "failed", "killed", "lost"},
	}
	o := client.JobsOptions{Limit: jobsOnPage, State: p.State, Submitter: p.Submitter, Device: p.Device, Name: p.Name, Cursor: q.Get("cursor")}
	var next string
	var err error
	if p.Text != "" {
		p.Jobs, next, err = v.findText(p.Text, o)
	} else {
		p.Jobs, next, err = v.listJobs(v.ctx, o)
	}
	p.Paged = o.Cursor != "" || next != ""
	if next != "" {
		q.Set("cursor", next)
		p.Next = "/jobs?" + q.Encode()
	}
	return p, err
}

// findText returns a page of the jobs that contain a text, and the cursor at which the search continues. An array
// that contains the text is one row. Otherwise its members are searched, because the text may be one of their values.
func (v *visit) findText(text string, o client.JobsOptions) (rows []jobRow, next string, err error) {
	text = strings.ToLower(text)
	isIn := func(fields ...string) bool { return strings.Contains(strings.ToLower(strings.Join(fields, " ")), text) }
	folded := map[string]bool{} // by the ID of each array that was searched
	search := func(j *wire.Job) {
		if _, searched := folded[j.Array]; !searched && j.Array != "" && o.Device == "" {
			first, err := v.ArrayMembers(v.ctx, j.Array, client.MembersOptions{Limit: 1})
			folded[j.Array] = err == nil && len(first.Members) > 0 && isIn(j.Array, first.Array.Name, first.Array.Submitter, wholeWords(first.Array.Command))
			if folded[j.Array] {
				rows = append(rows, jobRow{Job: j, Array: &wire.ListedArray{Array: first.Array, StartedAt: first.Members[0].StartedAt}})
			}
		}
		if !folded[j.Array] && isIn(j.ID, j.Name, j.Submitter, j.DeviceID, j.Reason, j.Image, commandText(j)) {
			rows = addRow(rows, jobRow{Job: j}, o)
		}
	}
	o.Limit = maxJobsInResponse
	for read := 0; read < searchedJobs && len(rows) < hitsOnPage; read += o.Limit {
		list, _, err := v.JobsSince(v.ctx, o, client.Since{})
		if err != nil {
			return nil, "", err
		}
		for i := range list.Jobs { // all of them, because a cursor cannot point into a response
			search(&list.Jobs[i])
		}
		if o.Cursor = list.NextCursor; o.Cursor == "" {
			break
		}
	}
	for i := range rows {
		rows[i].AtLeast = o.Cursor != ""
	}
	return v.joinRanks(v.ctx, rows, o.State), o.Cursor, nil
}

// search shows the page of the job, device, host or user with exactly this name, or the jobs that contain
// the text.
func (v *visit) search() (any, error) {
	text := strings.TrimSpace(v.r.URL.Query().Get("q"))
	if text == "" {
		return nil, redirect("/jobs")
	}
	if v.isArray(text) {
		return nil, redirect(pathOf("arrays", text))
	}
	if v.isJob(text) {
		return nil, redirect(pathOf("jobs", text))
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
	if v.isService(text) {
		return nil, redirect(pathOf("services", text))
	}
	if jobs, err := v.Jobs(v.ctx, client.JobsOptions{Limit: 1, Name: text}); err != nil || len(jobs) > 0 {
		return nil, cmp.Or(err, error(redirect(namedLink(text))))
	}
	if id := "j-" + text; v.isJob(id) { // after the names, because a large cluster has a job with almost any number
		return nil, redirect(pathOf("jobs", id))
	}
	return nil, redirect("/jobs?q=" + template.URLQueryEscaper(text))
}

// isJob reports whether a text is the complete ID of a job in the history.
func (v *visit) isJob(text string) bool {
	_, isID := model.ParseJobID(text)
	return isID && v.jobIs(text, func(j *wire.Job) bool { return j.ID == text })
}

// isArray reports whether a text is the ID of an array in the history.
func (v *visit) isArray(text string) bool {
	if _, isID := model.ParseArrayID(text); !isID {
		return false
	}
	_, err := v.ArrayMembers(v.ctx, text, client.MembersOptions{Limit: 1})
	return err == nil
}

// requested describes the devices for which a job waits.
func requested(j *wire.Job) string {
	if j.VRAMBytes == 0 {
		return requestedDevices(j)
	}
	memory := model.FormatMemory(j.VRAMBytes) + " of GPU memory"
	with := *j
	if j.DeviceID == "" {
		with.Selector = cmp.Or(j.Selector, anyGPU) // the API needs no selector with GPU memory
	}
	if with.Selector == anyGPU && max(j.Count, j.Hosts) <= 1 {
		return memory
	}
	return requestedDevices(&with) + " (" + memory + ")"
}

func requestedDevices(j *wire.Job) string {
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
		return listRanges(j.DeviceID)
	case anyGPU:
		return textfmt.Count(n, "GPU") + hosts
	case withoutGPU:
		return textfmt.Count(n, "device") + hosts
	}
	if typed, gpus := strings.CutSuffix(j.Selector, ","+anyGPU); gpus { // --gpus appends this term
		return textfmt.Count(n, "GPU") + " with " + typed + hosts
	}
	return textfmt.Count(n, "device") + " with " + j.Selector + hosts
}

// projectOf returns the name of a job's directory on its owner's machine, or "". Only the owner gets that path.
func projectOf(j *wire.Job) string {
	if j.Mirror == nil {
		return ""
	}
	return j.Mirror.Path[strings.LastIndexAny(j.Mirror.Path, `/\`)+1:]
}
