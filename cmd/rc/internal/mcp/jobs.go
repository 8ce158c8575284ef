package mcp

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/foreign"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// order is a job or a hold that was submitted with the tools. It does not depend on the call.
type order struct {
	requestID string
	arguments string        // of the call
	placed    chan struct{} // closed after id or err was set
	id        string
	err       error
	messages  *notes // of the submit and of the copy of files
	// startsLater: at its submit, the job waited for others, or was queued with files that the cluster has.
	// Set with id.
	startsLater bool
	fetches     bool // the call fetches the results after the end; set with id

	// The following fields are guarded by tools.mu.
	lost bool // the call has ended without a result
	over bool // it has ended, and the client has received that
}

// submit submits a job in the background, so that it does not depend on the call. start returns its ID
// with placed, and can continue after that.
//
// A repeated call gets the same job: one with the same request ID, or with the same arguments after a
// call that has ended without a result.
func (t *Tools) submit(requestID string, arguments any, start func(o *order, placed func(id string)) error) (*order, error) {
	data, err := json.Marshal(arguments)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.orders {
		switch {
		case requestID != "" && o.requestID == requestID && o.arguments != string(data):
			return nil, &failure.Usage{Text: fmt.Sprintf("request_id %q was used for another call; choose a new one", requestID)}
		case requestID != "" && o.requestID == requestID, requestID == "" && o.lost && o.arguments == string(data):
			return o, nil
		}
	}
	if requestID == "" {
		requestID = client.NewRequestID()
	}
	o := &order{requestID: requestID, arguments: string(data), placed: make(chan struct{}), messages: &notes{}}
	t.orders = append(t.orders, o)
	t.work.Go(func() {
		err := start(o, func(id string) {
			o.id = id
			close(o.placed)
		})
		if err = o.messages.explain(err); err != nil && o.id == "" {
			o.err = err
			close(o.placed)
			t.mu.Lock()
			defer t.mu.Unlock()
			t.orders = slices.DeleteFunc(slices.Clone(t.orders), func(other *order) bool { return other == o }) // the call can be repeated
		}
	})
	return o, nil
}

// follow waits for the end of a submitted job, or for the device of a hold, and returns the answer. It
// waits for a job that starts later only if the call requests that.
func (t *Tools) follow(ctx context.Context, o *order, args WaitArgs, progress func(string)) (*Answer, error) {
	wait := args.duration()
	limited, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	var a *Answer
	var err error
	select {
	case <-o.placed:
		if o.err != nil {
			return nil, o.err
		}
		if o.startsLater && args.Wait <= 0 {
			cancel()
		}
		if a, err = t.report(ctx, limited, OutputArgs{Job: o.id, Wait: int(wait.Seconds()), fetches: o.fetches}, progress); err != nil {
			err = failure.Message(err).Within("job "+o.id+" was submitted, but its state could not be read: ", "").
				With(callStep("Try again", "output", "job", o.id)).Err()
		}
	case <-limited.Done():
		err = fmt.Errorf(`no controller has accepted the request yet; rc keeps retrying and uploading any synced files. For the result, repeat the call with "request_id":%q`, o.requestID)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	again := o.lost
	o.lost = err != nil || ctx.Err() != nil
	if err != nil {
		return nil, err
	}
	if o.over = a.Ended; a.Ended && a.Output == "" && a.ExitCode == nil {
		a.Message = addSentences(a.Message, o.messages.sentences()) // such as why files could not be copied
	} else {
		a.Message += o.messages.warningLines()
	}
	if again {
		a.Message += "\nAn earlier call submitted this job but returned no result. To start another job, repeat the call"
	}
	return a, nil
}

// checkTimeout limits how long an answer waits for the state of other jobs.
const checkTimeout = 2 * time.Second

// others returns which jobs of this client are running besides that of an answer, and those whose call
// has ended without a result; "" if there are none.
func (t *Tools) others(ctx context.Context, a *Answer) string {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var running, lost []string
	for _, o := range t.current() {
		if o.id == a.Job && ctx.Err() == nil {
			t.mu.Lock()
			o.lost = false // this answer contains its ID
			t.mu.Unlock()
			continue
		}
		state, ended, err := t.stateByID(ctx, o.id)
		if err != nil {
			break
		}
		t.mu.Lock()
		if o.over = ended; o.lost {
			lost = append(lost, state)
		} else if !o.over && !a.lists {
			running = append(running, state)
		}
		o.lost = false
		t.mu.Unlock()
	}
	if n := len(running) - job.MaxNamed; n > 0 {
		running = append(running[:job.MaxNamed], fmt.Sprintf("%d more jobs have not finished: %s", n, next("status")))
	}
	text := ""
	if running != nil {
		text = "Also: " + strings.Join(running, ". ")
	}
	if lost != nil {
		text += "\nSubmitted by a call that returned no result: " + strings.Join(lost, ". ")
	}
	return strings.TrimSpace(text)
}

// current returns the orders with a job that the client does not know to have ended.
func (t *Tools) current() (orders []*order) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.orders {
		select {
		case <-o.placed:
			if o.err == nil && (o.lost || !o.over) {
				orders = append(orders, o)
			}
		default:
		}
	}
	return orders
}

// ChangesArgs accepts the changes for which a job was refused, as --ignore-changes does.
type ChangesArgs struct {
	IgnoreChanges bool `json:"ignore_changes,omitempty" jsonschema:"Submit even if the job would read outdated files (error files_differ)."`
}

type RunArgs struct {
	Command string `json:"command" jsonschema:"Bash command line to run on the device's host."`
	Name    string `json:"name,omitempty" jsonschema:"Short display name, such as lr-search."`
	PlaceArgs
	In         string            `json:"in,omitempty" jsonschema:"ID of your hold or running job to run in, such as j-48213."`
	Sync       string            `json:"sync,omitempty" jsonschema:"Absolute path of a local directory to upload. The command starts in the uploaded snapshot."`
	Cwd        string            `json:"cwd,omitempty" jsonschema:"Working directory on the host. With sync, relative to the uploaded directory."`
	Env        map[string]string `json:"env,omitempty" jsonschema:"Environment variables."`
	MaxRuntime string            `json:"max_runtime,omitempty" jsonschema:"Time limit, such as 30m or 8h. Required unless .rc.yaml sets it or you pass in."`
	SetupArgs
	ProjectArgs
	ChangesArgs
	ContainerArgs
	ArrayArgs
	EndArgs
	ResultOptions
	FetchOption
	After    []string `json:"after,omitempty" jsonschema:"IDs of jobs or arrays that must succeed first, or this job is canceled."`
	AfterAny []string `json:"after_any,omitempty" jsonschema:"IDs of jobs or arrays that must end first, with any result."`
	WaitArgs
	RequestID string `json:"request_id,omitempty" jsonschema:"Idempotency key. Repeating a call with the same key returns the same job."`
}

// Run runs a command on a device, and waits for it for some time.
func (t *Tools) Run(ctx context.Context, in RunArgs, progress func(string)) (*Answer, error) {
	wait := in.WaitArgs
	if strings.TrimSpace(in.Command) == "" {
		return nil, &failure.Usage{Text: "command is empty"}
	}
	p, err := t.plan(in)
	if err != nil {
		return nil, err
	}
	if in.In == "" && p.MaxRuntime == 0 {
		return nil, &failure.Usage{Text: `max_runtime is missing; set a time limit, such as "max_runtime":"1h"`}
	}
	if p.Fetch && in.Sync == "" {
		return nil, &failure.Usage{Text: "fetch needs sync as its destination; without sync, call the fetch tool with dir afterward"}
	}
	if err := checkCommandTokens(in.Command, p.env()); err != nil {
		return nil, err
	}
	members, warnings, err := in.members(p)
	if err != nil {
		return nil, err
	}
	place := p.placement(in.PlaceArgs)
	if in.In != "" {
		place.Count = in.GPUs // for Validate to refuse
	} else if err := place.Complete(); err != nil {
		return nil, err
	}
	request, badResults := p.submitOptions(in, place)
	request, badEnv := t.secrets.addTo(request)
	if err := cmp.Or(badResults, badEnv, joboption.CheckLimit("max_runtime", p.MaxRuntime), job.WithSync(request, in.Sync).Validate()); err != nil { // before the wait for a hold
		return nil, err
	}
	if request.Notify, err = t.track(ctx, nil).Notified(p.Notify); err != nil {
		return nil, err
	}
	var hold *wire.JobView
	if in.In != "" {
		if hold, err = t.enter(ctx, in.In, wait.duration()); err != nil {
			return nil, err
		}
	}
	requestID := in.RequestID
	in.Wait, in.RequestID = 0, ""
	o, err := t.submit(requestID, in, func(o *order, placed func(string)) error {
		r := t.track(t.ctx, o.messages)
		r.AnyGPU, r.Files, request.RequestID = place.AnyGPU, in.Sync, o.requestID
		o.fetches, r.Mirror = p.Fetch, p.Mirror
		r.MirrorHome = p.MirrorHome
		r.IgnoreChanges = in.IgnoreChanges
		r.LocalPackages, r.DeclinesPackages = p.LocalPackages, p.Declines("local-packages")
		r.Volumes, r.VolumeSources = p.Volumes, p.VolumeSources
		if r.Members = members; hold != nil {
			r.Enter(hold, &request)
		}
		return o.start(r, request, in.Sync != "" || len(in.After)+len(in.AfterAny)+len(in.From) > 0, placed)
	})
	if err != nil {
		return nil, err
	}
	a, err := t.follow(ctx, o, wait, progress)
	if err == nil {
		a.Message += batchWarning(in) + warnings + p.lines()
	}
	if err == nil && o.fetches {
		t.addFetch(ctx, a, progress)
	}
	return a, err
}

// start submits a job or an array, passes its ID to placed, and then copies its files if the cluster cannot store
// them. deferred: an array has stored files or dependencies, so the call need not wait while it is queued.
func (o *order) start(r *job.Tracker, request client.SubmitOptions, deferred bool, placed func(id string)) error {
	if err := r.Submit(r.Complete(request)); err != nil {
		return err
	}
	if r.Array != nil {
		o.startsLater = deferred && r.Array.State == wire.ArrayQueued
		placed(r.Array.ID)
		return nil
	}
	o.startsLater = len(r.Job.Gates) > 0 || r.Job.Bundle != nil && r.Job.State == model.JobQueued.String()
	placed(r.Job.ID)
	if !r.Copies {
		return nil
	}
	defer r.KeepQueued()()
	return r.SendFiles()
}

// checkSync checks the argument sync. The client chooses the directory in which this server starts, often the
// home, so a relative path does not mean what the agent expects.
func checkSync(dir string) error {
	if dir != "" && !filepath.IsAbs(dir) {
		return &failure.Usage{Text: fmt.Sprintf("sync: %q is relative, and this server does not know your working directory; use an absolute path", dir)}
	}
	if err := job.CheckSync(dir); err != nil {
		return failure.Misuse(failure.Of(err).Message.Within("sync: ", ""))
	}
	return nil
}

// batchWarning returns a line for the message if the command runs a script for Slurm, else "".
func batchWarning(in RunArgs) string {
	dir := in.Cwd
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(in.Sync, dir)
	}
	script := foreign.BatchScript(in.Command, dir)
	if script == "" {
		return ""
	}
	return "\nWarning: the #SBATCH lines of " + textfmt.Line(script) + " are ignored; use the arguments gpus, select and max_runtime instead"
}

// enter returns a hold or a job of the user, after waiting for its device.
func (t *Tools) enter(ctx context.Context, name string, wait time.Duration) (*wire.JobView, error) {
	var n notes
	r := t.track(ctx, &n)
	r.Timeout = wait
	hold, err := r.FindHold(name)
	if err != nil {
		return nil, err
	}
	r.Enter(hold, &client.SubmitOptions{})
	return hold, n.explain(r.AwaitHold(hold, false))
}

type HoldArgs struct {
	PlaceArgs
	ContainerArgs
	TTL    string `json:"ttl" jsonschema:"Time limit of the hold, such as 2h."`
	Reason string `json:"reason" jsonschema:"Why you need the device. Other users see it."`
	Name   string `json:"name,omitempty" jsonschema:"Short display name."`
	Keep   bool   `json:"keep,omitempty" jsonschema:"Keep the hold until its time limit. By default, it is released when this client exits."`
	WaitArgs
	RequestID string `json:"request_id,omitempty" jsonschema:"Idempotency key. Repeating a call with the same key returns the same hold."`
}

// Hold reserves a device, and waits for it for some time.
func (t *Tools) Hold(ctx context.Context, in HoldArgs, progress func(string)) (*Answer, error) {
	wait := in.WaitArgs
	place := in.placement()
	place.Image = in.Image
	ttl, err := timeArg("ttl", in.TTL)
	memory, badMemory := in.memory()
	vram, badVRAM := vramArg(in.VRAM)
	place.VRAM = vram
	if err == nil {
		err = cmp.Or(job.CheckHold(ttl, in.Reason), badMemory, badVRAM, place.Complete())
	}
	if err != nil {
		return nil, err
	}
	requestID := in.RequestID
	in.Wait, in.RequestID = 0, ""
	o, err := t.submit(requestID, in, func(o *order, placed func(string)) error {
		h := t.track(t.ctx, o.messages)
		h.AnyGPU = place.AnyGPU
		if !in.Keep {
			h.Session = job.DefaultSession
		}
		if err := h.Submit(h.Complete(in.with(client.SubmitOptions{
			DeviceID: place.Device, Selector: place.Select, Count: place.Count, NoGPU: in.NoGPU, MemoryBytes: memory, CPUs: in.CPUs, VRAMBytes: vram,
			Kind: describe.KindHold, Name: in.Name, Reason: in.Reason, MaxRuntime: ttl, RequestID: o.requestID,
		}))); err != nil {
			return err
		}
		placed(h.Job.ID)
		if in.Keep {
			return nil
		}
		defer h.KeepSession()()
		<-t.ctx.Done()
		h.ReleaseHold(true)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return t.follow(ctx, o, wait, progress)
}

// timeArg returns the value of an argument, 0 if it is missing.
func timeArg(name, value string) (time.Duration, error) {
	if value == "" {
		return 0, nil
	}
	d, err := model.ParseDuration(value)
	if err != nil {
		return 0, &failure.Usage{Text: fmt.Sprintf("%s: %v", name, err)}
	}
	if d <= 0 {
		return 0, &failure.Usage{Text: fmt.Sprintf("%s: %q must be greater than zero; use a value such as 90s, 5m, 2h or 7d", name, value)}
	}
	return d, nil
}

// answerFor returns an answer with the state of a job.
func answerFor(job *wire.Job) *Answer {
	a := &Answer{Job: job.ID, State: job.State, Ended: client.Terminal(job), CutShort: job.CutShort, SetupFailed: job.SetupFailed}
	if job.Kind != describe.KindHold {
		a.ExitCode, a.Origin = job.ExitCode, job.Origin
	}
	return a
}

// await waits until limited ends, a job has ended or a hold has its device, and returns its last state.
func (t *Tools) await(ctx, limited context.Context, id string, progress func(string)) (*wire.JobView, error) {
	if limited.Err() != nil {
		return t.client.JobView(ctx, id)
	}
	var last *wire.JobView
	_, err := t.client.Watch(limited, id, func(view *wire.JobView) bool {
		last = view
		progress(StateOf(view))
		return client.Terminal(&view.Job) || view.Job.Kind == describe.KindHold && view.Job.State == model.JobRunning.String()
	})
	if last != nil && ctx.Err() == nil && limited.Err() != nil {
		err = nil // the deadline of the call has passed
	}
	return last, err
}

// StateOf describes a job or a hold in one line, which can end with steps.
func StateOf(view *wire.JobView) string { return addSentences(attemptsText(view), keptText(&view.Job)) }

// attemptsText describes the present state of a job and its earlier attempts.
func attemptsText(view *wire.JobView) string {
	text := presentState(view)
	for _, a := range view.Job.EarlierAttempts {
		text += ". Before, " + describe.AttemptText(a)
	}
	return textfmt.Line(text)
}

// withRuntime adds for how long a job ran to the text about its end.
func withRuntime(text, took string, job *wire.Job) string {
	if strings.Contains(job.Message, ": ") { // "after" would seem to belong to the reason
		return text + "; it ran for " + took
	}
	return text + " after " + took
}

// presentState describes a job without its earlier attempts.
func presentState(view *wire.JobView) string {
	job := &view.Job
	if client.Terminal(job) {
		text := describe.JobName(job) + ": " + describe.EndText(job)
		if took := describe.RunDuration(job, time.Time{}); took != "" && took != "0s" && job.Kind != describe.KindHold {
			text = withRuntime(text, took, job)
		}
		return text
	}
	where, _ := describe.State(view)
	return describe.JobName(job) + " is " + job.State + where
}
