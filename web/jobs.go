package web

import (
	"cmp"
	"fmt"
	"html/template"
	"regexp"
	"slices"
	"strings"
	"sync"

	"rcd/client"
	"rcd/internal/textfmt"
	"rcd/wire"
)

const (
	jobsOnPage = 50
	// searchedJobs limits the jobs that a search for a text reads, newest first.
	searchedJobs = 2000
)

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
		if strings.Contains(strings.ToLower(strings.Join([]string{j.ID, j.Name, j.Submitter, j.DeviceID, j.Reason, j.Image, commandText(j)}, " ")), text) {
			p.Jobs = append(p.Jobs, *j)
		}
		read++
		p.Partial = read >= searchedJobs
		return !p.Partial && len(p.Jobs) < 2*jobsOnPage
	})
	return p, err
}

var jobID = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(j-)?[0-9]+$`) })

// search shows the page of the job, device, host or user with exactly this name, or the jobs that contain
// the text.
func (v *visit) search() (any, error) {
	text := strings.TrimSpace(v.r.URL.Query().Get("q"))
	if text == "" {
		return nil, redirect("/jobs")
	}
	if arrayID().MatchString(text) {
		return nil, redirect(pathOf("arrays", text))
	}
	if jobID().MatchString(text) {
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
		return listRanges(j.DeviceID)
	case anyGPU:
		return textfmt.Count(n, "GPU") + hosts
	case withoutGPU:
		return textfmt.Count(n, "device") + hosts
	}
	return textfmt.Count(n, "device") + " with " + j.Selector + hosts
}
