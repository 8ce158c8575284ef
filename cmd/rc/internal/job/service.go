package job

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/clock"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

const (
	// serviceWait limits each wait for a change of a service, because the reasons why its job is queued also
	// change without an event of the service.
	serviceWait = 5 * time.Second
	// lastLines is the number of lines of output in the description of a service that has failed.
	lastLines = 10
	// outputWait limits the wait for the output of a job that has ended. Its host may be gone.
	outputWait = 3 * time.Second
)

// ServiceSetup makes Tracker.Submit set a service, in place of submitting a job.
type ServiceSetup struct {
	Name    string
	Options client.ServiceOptions
	Result  *wire.Service // set by Submit
}

// ServiceNote is a step in the start of a service, or a change of a service that is followed.
type ServiceNote struct{ Text string }

func (e ServiceNote) String() string { return e.Text }

// ServiceNamed returns the service that a word names, if err shows that it names no job and no device.
// Otherwise it returns err.
func (c Cluster) ServiceNamed(ctx context.Context, word string, err error) (*wire.Service, error) {
	unknown := failure.CodeOf(err) == failure.ExitNotFound || len(word) < MinPrefix
	if err == nil || !unknown || model.CheckServiceName(word) != nil {
		return nil, err
	}
	s, serviceErr := c.Client.Service(ctx, word)
	if serviceErr != nil {
		return nil, err
	}
	return s, nil
}

// DescribeService returns the details of a service. Those that cannot be read are left out.
func (c Cluster) DescribeService(ctx context.Context, s *wire.Service) *describe.ServiceDescription {
	d := &describe.ServiceDescription{Service: *s, URL: c.ServiceURL(s)}
	ctx, cancel := context.WithTimeout(ctx, outputWait)
	defer cancel()
	switch {
	case s.JobState == model.JobQueued.String():
		if view, err := c.Client.JobView(ctx, s.Job); err == nil {
			d.Waiting = view.Waiting
		}
	case s.Crashed():
		var output bytes.Buffer
		_ = c.Client.LogsWith(ctx, s.Job, &output, client.LogsOptions{Tail: new(lastLines), SeparateStreams: true, Compact: true}) // only its owner can read them
		for line := range strings.Lines(output.String()) {
			shown, _ := textfmt.LastLine(line) // as a terminal shows a line that was redrawn
			d.LastLines = append(d.LastLines, textfmt.Ellipsis(shown, wire.MaxLastLine))
		}
	}
	return d
}

// WhyService returns the state of a service, with the history of its newest job. node and limit are as for
// client.Client.Why.
func (c Cluster) WhyService(ctx context.Context, node string, s *wire.Service, limit int) (*wire.Why, error) {
	state := describe.ServiceSentence(s, c.Now())
	if s.JobState == "" {
		return &wire.Why{ID: s.Name, State: state, Complete: true, Steps: []wire.WhyStep{}}, nil
	}
	why, err := c.Client.Why(ctx, node, s.Job, limit)
	if err == nil {
		why.State = state + ". Its job " + why.State
	}
	return why, err
}

// ServiceURL returns the URL of a service at the controller that has responded, because the first one of the
// configuration may be down or removed. It is "" if there are only sockets.
func (c Cluster) ServiceURL(s *wire.Service) string {
	for _, address := range append([]string{c.Client.Controller()}, c.Config.Controllers...) {
		switch address = strings.TrimRight(strings.TrimSpace(address), "/"); {
		case strings.HasPrefix(address, "unix:"):
		case strings.Contains(address, "://"):
			return address + s.Path
		default:
			return "https://" + address + s.Path
		}
	}
	return ""
}

// AwaitService waits until a service has become ready, has failed or was stopped, and reports its steps. Meanwhile
// it writes the output of its jobs to output, unless that is nil. It returns the last known state, also with an error.
func (c Cluster) AwaitService(ctx context.Context, s *wire.Service, output io.Writer) (*wire.Service, error) {
	start := serviceStart{Cluster: c, output: output}
	if !s.Is(model.ServiceStarting) { // its job is from an earlier start
		start.job, start.loading = s.Job, true
	}
	defer start.endOutput(0)
	var since client.Since
	for {
		start.report(ctx, s)
		if !s.Is(model.ServiceStarting) && !s.Is(model.ServiceRestarting) {
			return s, nil
		}
		next, index, err := c.Client.ServiceSince(ctx, s.Name, since)
		if err != nil {
			return s, err
		}
		s, since = next, client.Since{Index: index, Wait: serviceWait}
	}
}

// serviceStart reports each step in the start of a service once.
type serviceStart struct {
	Cluster
	output io.Writer

	job     string // the newest job of the service
	queue   queueReporter
	loading bool   // that job has started
	cause   string // the last wire.Service.Loading that was reported
	pausing bool   // that job has ended, and the pause was reported
	// stopOutput waits up to a time for the end of the output of that job, and then stops reading it; nil if it is not read.
	stopOutput func(time.Duration)
}

func (t *serviceStart) report(ctx context.Context, s *wire.Service) {
	if s.Job != t.job {
		t.endOutput(outputWait)
		*t = serviceStart{Cluster: t.Cluster, output: t.output, job: s.Job, queue: queueReporter{emit: t.emit}}
	}
	ended := s.Is(model.ServiceRestarting) || s.Is(model.ServiceFailed)
	switch {
	case ended && !t.pausing:
		t.pausing = true
		if !t.loading && s.JobState != "" {
			t.readOutput(ctx) // it has ended between two reads
		}
		t.endOutput(outputWait)
		if s.Is(model.ServiceRestarting) {
			t.emit(ServiceNote{describe.ServiceSentence(s, t.Now())})
		}
	case !s.Is(model.ServiceStarting):
	case s.JobState == model.JobQueued.String():
		if view, err := t.Client.JobView(ctx, s.Job); err == nil {
			t.queue.target = describe.Requested(&view.Job)
			t.queue.update(view)
		}
	case len(s.Devices) > 0 && !t.loading:
		t.loading = true
		until := "it listens on {port} or $PORT"
		if s.Ready != "" {
			until = s.Ready + " returns 2xx"
		}
		where := describe.Ranges(strings.Join(s.Devices, ","))
		if j, err := t.Client.Job(ctx, s.Job); err == nil {
			where = human.WithNote(where, wire.CardsText(j.Cards)) + describe.InheritedLimit(j)
		}
		t.emit(ServiceNote{fmt.Sprintf("job %s assigned to %s; waiting until %s", s.Job, where, until)})
		t.readOutput(ctx)
	case s.Loading != "" && s.Loading != t.cause:
		t.cause = s.Loading
		t.emit(ServiceNote{"the program is not ready yet: " + s.Loading})
	}
}

// readOutput begins to copy the output of the job. Errors are ignored, because the state of the service is the result.
func (t *serviceStart) readOutput(ctx context.Context) {
	if t.output == nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	done, c, id, out := make(chan struct{}), t.Client, t.job, &lineEnder{Writer: t.output}
	go func() {
		defer close(done)
		_ = c.LogsWith(ctx, id, out, client.LogsOptions{Follow: true, SeparateStreams: term.OnTerminal(out.Writer)})
		if out.open {
			_, _ = io.WriteString(out, "\n")
		}
	}()
	t.stopOutput = func(wait time.Duration) {
		defer cancel()
		defer time.AfterFunc(wait, cancel).Stop()
		<-done
	}
}

func (t *serviceStart) endOutput(wait time.Duration) {
	if t.stopOutput != nil {
		t.stopOutput(wait)
		t.stopOutput = nil
	}
}

// lineEnder records whether the last line that was written lacks its end.
type lineEnder struct {
	io.Writer
	open bool
}

func (w *lineEnder) Write(p []byte) (int, error) {
	if len(p) > 0 {
		w.open = p[len(p)-1] != '\n'
	}
	return w.Writer.Write(p)
}

// ErrStoppedFollowing reports that the user has interrupted EachJobOf between two jobs.
var ErrStoppedFollowing = errors.New("stopped following the service")

// EachJobOf calls visit with the newest job of a service. With follow, it continues with each later job, until
// the service is stopped, fails or is removed, or visit returns an error.
func (c Cluster) EachJobOf(ctx context.Context, s *wire.Service, follow bool, visit func(*wire.JobView) error) error {
	if s.JobState == "" && (!follow || s.Off()) {
		return failure.NotFound(describe.ServiceSentence(s, c.Now()) + "; its jobs have expired from the history")
	}
	interrupted := func() bool { return errors.Is(context.Cause(ctx), ErrInterrupted) }
	for {
		if s.JobState != "" {
			c.emit(ServiceNote{fmt.Sprintf("using job %s of service %s", s.Job, s.Name)})
			view, err := c.Client.JobView(ctx, s.Job)
			if err == nil {
				err = visit(view)
			}
			if err != nil || !follow || interrupted() {
				return err
			}
		}
		next, err := c.nextJobOf(ctx, s.Name, s.Job)
		switch {
		case err != nil && interrupted():
			return ErrStoppedFollowing
		case errors.Is(err, client.ErrNotFound):
			c.emit(ServiceNote{"service " + s.Name + " was removed"})
			return nil
		case err != nil:
			return err
		case next.Job == s.Job:
			c.emit(ServiceNote{describe.ServiceSentence(next, c.Now())})
			return nil
		}
		s = next
	}
}

// nextJobOf waits until a service has another job than this one. It returns the service, which has no
// other job if it was stopped or has failed.
func (c Cluster) nextJobOf(ctx context.Context, name, job string) (*wire.Service, error) {
	var since client.Since
	for state := ""; ; {
		s, index, err := c.Client.ServiceSince(ctx, name, since)
		if err != nil || s.Job != job || s.Off() {
			return s, err
		}
		if s.State != state && (s.Is(model.ServiceSleeping) || s.Is(model.ServiceRestarting)) {
			c.emit(ServiceNote{describe.ServiceSentence(s, c.Now())})
		}
		state, since.Index = s.State, index
		if index == 0 { // a proxy has removed the header
			if err := clock.Sleep(ctx, time.Second); err != nil {
				return nil, err
			}
		}
	}
}

// StartedServicesOf returns the names of the services of an owner that run, or would start without the owner.
// name is "" or the only name to look for.
func (c Cluster) StartedServicesOf(ctx context.Context, owner, name string) (names []string, err error) {
	all, err := c.Client.Services(ctx)
	if refused, ok := errors.AsType[*client.APIError](err); ok && refused.Status == http.StatusForbidden {
		return nil, nil // the token of a job
	}
	for _, s := range all {
		if s.Owner == owner && (name == "" || s.Name == name) && !s.Off() {
			names = append(names, s.Name)
		}
	}
	return names, err
}
