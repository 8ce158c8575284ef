package api

import (
	"context"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/fsm/command"
	"rcd/internal/text/typed"
	"rcd/model"
)

// A read with an index waits until an event after that index may have changed the response, or
// until the wait time ends. The response may still be the same as before. Changes of time alone,
// such as ages, do not end the wait.
const (
	defaultWait = 30 * time.Second
	maxWait     = 5 * time.Minute

	// waitJitter is the fraction (1/16) of the wait time that may be added to it, so that readers
	// that started together do not return together.
	waitJitter = 16

	// listSettle is how long a list waits for further changes after the first, so that a burst of
	// events causes one response. queueSettle is the same for a queued job when only other jobs
	// have changed.
	listSettle  = 100 * time.Millisecond
	queueSettle = time.Second

	// contactCheck is how often a waiting read checks that its controller is still in contact with
	// the cluster. Without contact, it would receive no events.
	contactCheck = 5 * time.Second

	// maxWaiters limits the number of waiting reads; each needs a goroutine and a timer.
	maxWaiters = 4096
)

// interest describes the events that may change a response.
type interest struct {
	job     uint64 // respond at once to events of this job; 0: none
	related func(*eventlog.Record) bool
	settle  time.Duration // minimum wait before a related event ends the wait
}

// waitOptions are the wait parameters of a request.
type waitOptions struct {
	set   bool
	index uint64
	wait  time.Duration
}

func parseWait(r *http.Request) (waitOptions, error) {
	query := r.URL.Query()
	o := waitOptions{wait: defaultWait}
	if text := query.Get("wait"); text != "" {
		wait, err := typed.Duration(text)
		if err != nil {
			return o, badRequest("wait: %v", err)
		}
		if wait < 0 {
			return o, badRequest("wait is %q; use a duration such as 30s, at most 5m", text)
		}
		if !query.Has("index") {
			return o, badRequest("wait requires index; set it to the Rc-Index of the last response, or omit wait")
		}
		o.wait = min(wait, maxWait)
	}
	if text := query.Get("index"); text != "" {
		index, err := strconv.ParseUint(text, 10, 63)
		if err != nil || text[0] == '+' {
			return o, badRequest("index is %q; use the Rc-Index of an earlier response", text)
		}
		o.set, o.index = index > 0, index
	}
	return o, nil
}

// viewWhen is viewFor that first waits as the query requests. concerns returns which events may
// change the response; nil: do not wait.
func (s *server) viewWhen(r *http.Request, who auth.Identity, contacts bool, concerns func(*view, *http.Request) (interest, error)) (*view, error) {
	if concerns == nil {
		return s.viewFor(r, contacts)
	}
	o, err := parseWait(r)
	if err != nil {
		return nil, err
	}
	v, err := s.viewFor(r, contacts)
	if err != nil || !o.set {
		return v, err
	}
	about, err := concerns(v, r)
	if err != nil {
		return nil, err
	}
	if o.index > v.Index() && !v.stale {
		return v, nil // an index of another history: do not wait
	}
	if !s.waiters.Acquire(who.Scope) {
		return nil, errOverloaded
	}
	defer s.waiters.Release(who.Scope)
	wait := o.wait
	if wait >= waitJitter {
		wait += rand.N(wait / waitJitter)
	}
	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()
	s.await(ctx, about, eventlog.After(o.index))
	return s.viewFor(r, contacts)
}

// await returns when an event of interest has happened after id, when ctx ends, or when this
// controller has lost contact with the cluster and the read must report that.
func (s *server) await(ctx context.Context, about interest, id eventlog.ID) {
	log := s.backend.Events()
	var own <-chan struct{}
	if about.job != 0 {
		ch, stop := eventlog.WatchJob(log, about.job)
		defer stop()
		own = ch
	}
	settle := time.NewTimer(about.settle)
	defer settle.Stop()
	settled := false
	check := time.NewTicker(contactCheck)
	defer check.Stop()
	related := false
	for {
		p := eventlog.Read(log, id, eventlog.MaxEvents)
		if !p.Complete {
			return // events are missing, so anything may have changed
		}
		for _, r := range p.Records {
			if about.job != 0 && r.Job == about.job {
				return
			}
			related = related || about.related != nil && about.related(r)
		}
		id = p.Next
		if related && settled {
			return
		}
		// Until the settle time ends, other events do not wake this read. It then checks all of
		// them at once.
		news := p.Changed
		if !settled || about.related == nil {
			news = nil
		}
		select {
		case <-own:
		case <-news:
			if !pauseFor(ctx, checkPause, own) {
				return
			}
		case <-settle.C:
			settled = true
		case <-check.C:
			if s.backend.Leader().ID == "" || s.backend.Halted() != "" {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// checkPause is the minimum time between two checks of a waiting read for events that may not
// concern it.
const checkPause = 25 * time.Millisecond

// pauseFor waits for d, or until sooner receives. It returns false if ctx has ended.
func pauseFor(ctx context.Context, d time.Duration, sooner <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-sooner:
	case <-ctx.Done():
		return false
	}
	return true
}

// The events that may change each response.

func devicesInterest(*view, *http.Request) (interest, error) {
	return interest{related: (*eventlog.Record).OfDevices, settle: listSettle}, nil
}

func stateInterest(*view, *http.Request) (interest, error) {
	return interest{related: func(r *eventlog.Record) bool { return r.OfJobs() || r.OfDevices() }, settle: listSettle}, nil
}

// jobsInterest returns the events that may change a list of jobs. It ignores the state in the
// filter, because a job that leaves the list changes the list too.
func jobsInterest(_ *view, r *http.Request) (interest, error) {
	_, filter, err := parseJobs(r)
	fits := func(want, is string) bool { return want == "" || is == "" || want == is }
	isWanted := func(device string) bool {
		gpu, _ := model.GPUOf(device)
		return filter.Device == device || filter.Device == gpu
	}
	return interest{settle: listSettle, related: func(r *eventlog.Record) bool {
		inside := filter.Hold == 0 || r.Owner == "" || r.Hold == filter.Hold
		onDevice := filter.Device == "" || r.Device == "" || slices.ContainsFunc(r.Devices(), isWanted)
		return r.OfJobs() && inside && onDevice && fits(filter.Submitter, r.Owner)
	}}, err
}

// jobInterest returns the events that may change the response for one job. The place of a queued
// job and the reasons why it waits depend on all other jobs. For a job on a host, the devices show
// whether the host is in contact.
func jobInterest(v *view, r *http.Request) (interest, error) {
	job, err := v.job(r.PathValue("id"))
	if err != nil {
		return interest{}, err
	}
	about := interest{job: job.Number}
	if job.State == model.JobQueued {
		about.settle = queueSettle
		about.related = func(r *eventlog.Record) bool { return r.OfJobs() || r.OfDevices() }
	} else if !job.State.Terminal() || job.Hosts > 1 {
		first := job.FirstRank() // the response has all ranks, whose numbers are consecutive
		about.related = func(r *eventlog.Record) bool {
			ofRank := r.Job >= first && r.Job < first+uint64(job.Hosts)
			return ofRank || r.Kind == command.EventDeviceState && slices.Contains(job.Devices, r.Device)
		}
	}
	return about, nil
}

// deviceInterest returns the events that may change the description of a device: those of its host,
// and of jobs that are pinned to it.
func deviceInterest(v *view, r *http.Request) (interest, error) {
	device, err := v.device(r.PathValue("id"))
	if err != nil {
		return interest{}, err
	}
	return interest{settle: listSettle, related: func(r *eventlog.Record) bool {
		return r.Device == device.ID || r.Host != "" && r.Host == device.Host || r.Kind == command.EventSettings
	}}, nil
}
