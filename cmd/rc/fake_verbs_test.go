package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rcd/agent/tunnel"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/steps"
	"rcd/jepsen/staterows"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// kill ends the job, immediately or with a delay.
func (j *fakeJob) kill(why string) {
	if n := step(j.steps, "slow"); n != nil && j.State == "running" {
		j.steps, j.views = []string{"slow", "end:killed:cancelled"}, number(n[0])
		return
	}
	end := j.SubmittedAt.Add(time.Minute)
	if j.Lease != "" {
		code := 143
		j.ExitCode, why = &code, "cancelled"
	}
	j.State, j.FinishedAt, j.KillReason, j.Origin = "killed", &end, why, describe.OriginUser
	if step(j.steps, "away") != nil || step(j.steps, "unbegun") != nil {
		j.ExitCode = nil
	}
	if step(j.steps, "unbegun") != nil {
		j.OutputBytes = new(uint64)
	}
	close(j.killed)
}

// own returns the job of the path if it belongs to submitter and has not ended.
func (c *controller) own(w http.ResponseWriter, r *http.Request, submitter, code string) *fakeJob {
	job := c.find(w, r)
	switch {
	case job == nil:
		return nil
	case submitter != job.Submitter:
		refuse(w, 403, "not_job_owner", "the job belongs to "+job.Submitter+"; use --as if that is you")
		return nil
	case job.FinishedAt != nil:
		refuse(w, 409, code, "the job has ended: "+job.State)
		return nil
	}
	return job
}

func (c *controller) release(w http.ResponseWriter, r *http.Request) {
	var req wire.ReleaseRequest
	_ = json.NewDecoder(r.Body).Decode(&req)
	c.mu.Lock()
	defer c.mu.Unlock()
	if job := c.own(w, r, req.Submitter, "not_releasable"); job != nil {
		job.kill("released by " + req.Submitter)
		c.emptied(job)
		if !c.numb(job, r) {
			reply(w, 200, job.Job)
		}
	}
}

func (c *controller) extend(w http.ResponseWriter, r *http.Request) {
	var req wire.ExtendRequest
	_ = json.NewDecoder(r.Body).Decode(&req)
	c.mu.Lock()
	defer c.mu.Unlock()
	job := c.own(w, r, req.Submitter, "not_extendable")
	switch {
	case job == nil:
	case req.MaxRuntimeSeconds == 0 && job.Idle != nil:
		job.Idle = nil
		reply(w, 200, job.Job)
	case req.MaxRuntimeSeconds <= job.MaxRuntimeSeconds:
		refuse(w, 409, "not_extendable", fmt.Sprintf("the job may run %d s already and is never shortened; ask for more", job.MaxRuntimeSeconds))
	default:
		job.MaxRuntimeSeconds = req.MaxRuntimeSeconds
		if !c.numb(job, r) {
			reply(w, 200, job.Job)
		}
	}
}

// events sends two events to a new reader and closes the connection, sends a third event to a
// reader that resumes after the second, and a reset to all others.
func (c *controller) events(w http.ResponseWriter, r *http.Request) {
	send := func(text string) {
		_, _ = w.Write([]byte(text))
		_ = http.NewResponseController(w).Flush()
	}
	w.Header().Set("Content-Type", "text/event-stream")
	switch r.Header.Get("Last-Event-ID") {
	case "":
		send(": alive\n\nid: 1-7-0\ndata: " + eventPlaced + "\n\nid: 1-7-1\ndata: " + eventDevice + "\n\n")
		return
	case "1-7-1":
		send("id: 1-9-0\ndata: " + eventEnded + "\n\n")
		c.count(&c.hanging)
	default:
		send("id: 1-9-0\nevent: reset\ndata: " + eventReset + "\n\n")
	}
	<-r.Context().Done()
}

// fixture handles routes with a constant response.
func (c *controller) fixture(w http.ResponseWriter, r *http.Request) {
	path := r.URL.Path
	if r.URL.Query().Has("max_runtime_seconds") {
		path += "?long"
	}
	if path == "/v1/audit" || r.URL.Query().Has("kind") {
		path += "?" + r.URL.Query().Get("index")
	}
	if by := r.URL.Query().Get("by"); by == "host" {
		path += "?" + by
	}
	c.mu.Lock()
	if c.noGPU && path == "/v1/explain" {
		path += "?nogpu"
	}
	if c.leaderless && path == "/v1/status" {
		path += "?leaderless"
	}
	if _, ok := fixtures[path+"?admin"]; ok && c.admin {
		path += "?admin"
	}
	c.mu.Unlock()
	body, ok := fixtures[path]
	if !ok {
		http.NotFound(w, r)
		return
	}
	c.count(&c.shown)
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write([]byte(body))
}

// drain starts or ends the drain of a host.
func (c *controller) drain(w http.ResponseWriter, r *http.Request) {
	host, request := r.PathValue("id"), &wire.DrainRequest{}
	switch {
	case host != "box" && host != "far":
		refuse(w, 404, wire.CodeNotFound, "There is no such host; list the devices to see their hosts.")
		return
	case r.PathValue("drain") == "undrain":
		request = nil
	default:
		_ = json.NewDecoder(r.Body).Decode(request)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drained[host] = request
}

// drainPlan reports that the job on box is stopped at the deadline, if the drain has one.
func (c *controller) drainPlan(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	plan := wire.DrainPlan{Drain: &wire.Drain{}}
	if request := c.drained[r.PathValue("id")]; request != nil && request.DeadlineSeconds != nil {
		plan.Drain.Deadline = &time.Time{}
	}
	plan.Jobs = []wire.DrainedJob{{
		Job:    wire.Job{ID: "j-41", Submitter: "ann@box"},
		Effect: model.DrainEffect{When: model.StopsAtDeadline, Then: model.DrainEnds},
	}}
	_ = json.NewEncoder(w).Encode(plan)
}

// devices returns the devices. After a drain with a deadline, the jobs of the host have ended.
func (c *controller) devices(w http.ResponseWriter, r *http.Request) {
	var all []wire.DeviceView
	if err := json.Unmarshal([]byte(fixtures["/v1/devices"]), &all); err != nil {
		panic(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	params := r.URL.Query()
	q := wire.DeviceQuery{Slots: params.Has("slots"), Prefix: params.Get("prefix"), Use: wire.DeviceUse(params.Get("use"))}
	if ids := params.Get("ids"); ids != "" {
		q.IDs = strings.Split(ids, ",")
	}
	if !q.Slots {
		c.shown++
		c.polls++
	}
	for i := range all {
		d := &all[i]
		if request := c.drained[d.Device.Host]; request != nil {
			d.Drain = &wire.Drain{Since: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), By: request.Submitter, Reason: request.Reason}
			if request.DeadlineSeconds != nil {
				d.Holder, d.JobID, d.Kind, d.Reason, d.Command, d.ElapsedSeconds = "", "", "", "", nil, 0
			}
		}
	}
	reply(w, 200, slices.DeleteFunc(all, func(d wire.DeviceView) bool { return !q.Selects(&d) }))
}

// ps returns the rows for the jobs in the fixture of /v1/state.
func (c *controller) ps(w http.ResponseWriter, r *http.Request) {
	var state wire.State
	if err := json.Unmarshal([]byte(fixtures["/v1/state"]), &state); err != nil {
		panic(err)
	}
	c.count(&c.shown)
	params := r.URL.Query()
	q := wire.RowQuery{
		Submitter: params.Get("submitter"), Name: params.Get("name"), Except: params.Get("except"), ForDevice: params.Get("for_device"),
		ByArray: params.Has("by_array"), InQueue: params.Has("in_queue"), BySubmitter: params.Has("by_submitter"),
		Limit: number(params.Get("limit")), Detail: wire.RowDetail(params.Get("detail")),
	}
	if ids := params.Get("ids"); ids != "" {
		q.IDs = strings.Split(ids, ",")
	}
	reply(w, 200, staterows.Of(&state, q))
}

// listVolumes fails for every host that exists.
func listVolumes(w http.ResponseWriter, r *http.Request) {
	var in wire.VolumesRequest
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil || in.Host == "none" {
		refuse(w, 404, wire.CodeNotFound, "there is no such host")
		return
	}
	refuse(w, 500, wire.CodeStoreError, "internal error in controller c1")
}

// mute blocks a request until the client disconnects. The caller holds c.mu.
func (c *controller) mute(r *http.Request) {
	c.muted++
	c.mu.Unlock()
	<-r.Context().Done()
	c.mu.Lock()
}

// numb is mute for the first change of a job with the step numb.
func (c *controller) numb(job *fakeJob, r *http.Request) bool {
	if step(job.steps, "numb") == nil || job.muted {
		return false
	}
	job.muted = true
	c.mute(r)
	return true
}

func createToken(w http.ResponseWriter, r *http.Request) {
	var in wire.TokenRequest
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil || len(in.Hash) != 64 {
		refuse(w, 400, wire.CodeBadRequest, "invalid request")
		return
	}
	out := wire.TokenCreated{Pin: strings.Repeat("0a", 32), Addresses: []string{"10.0.0.1:7400"}}
	out.ID, out.Name, out.Role = "t-4", in.Name, in.Role
	if in.TTLSeconds > 0 {
		at := time.Date(2026, 1, 1, 0, 0, int(in.TTLSeconds), 0, time.UTC)
		out.ExpiresAt = &at
	}
	reply(w, 201, out)
}

func setQuota(w http.ResponseWriter, r *http.Request) {
	var in wire.Quota
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil || in.Devices == nil && in.User != "ann" {
		refuse(w, 404, wire.CodeNotFound, "user has no quota; see: rc quota")
	}
}

func setSettings(w http.ResponseWriter, r *http.Request) {
	var set map[string]any
	if err := json.NewDecoder(r.Body).Decode(&set); err != nil {
		refuse(w, 400, wire.CodeBadRequest, err.Error())
		return
	}
	var all wire.Settings
	_ = json.Unmarshal([]byte(fixtures["/v1/settings"]), &all)
	for name, value := range set {
		if _, ok := all.Settings[name]; !ok {
			refuse(w, 400, "unknown_setting", "no such setting", steps.ListSettings)
			return
		}
		switch value := value.(type) {
		case float64:
			all.Settings[name] = int64(value)
		case bool:
			if name != "retain_disconnected_jobs" {
				refuse(w, 400, wire.CodeBadRequest, name+" is not a boolean; use a whole number")
				return
			}
			all.Settings[name] = map[bool]int64{true: 1}[value]
		}
	}
	reply(w, 200, all)
}

// enter starts job inside the hold of the request, or rejects the request.
func (c *controller) enter(w http.ResponseWriter, req *wire.SubmitRequest, job *fakeJob) bool {
	var hold *fakeJob
	for _, j := range c.jobs {
		if j.ID == req.Hold || j.ID == req.Job {
			hold = j
		}
	}
	switch {
	case hold == nil:
		refuse(w, 404, wire.CodeNotFound, "there is no job "+req.Hold+"; look with: rc jobs")
	case req.DeviceID != "" || req.Selector != "" || req.Priority != 0 || req.NoWait:
		refuse(w, 400, wire.CodeBadRequest, "a job inside a hold has no device, selector, priority or no_wait of its own")
	case hold.Kind != describe.KindHold && req.Job == "":
		refuse(w, 400, wire.CodeBadRequest, hold.ID+" is no hold")
	case hold.Submitter != req.Submitter:
		refuse(w, 403, "not_job_owner", "the hold belongs to "+hold.Submitter+"; use --as if that is you")
	case hold.FinishedAt != nil:
		refuse(w, 409, "hold_ended", "the hold has ended; take the device again")
	case hold.State == "queued":
		refuse(w, 409, "hold_waiting", "the hold is still queued; wait for it")
	default:
		job.Hold, job.DeviceID = hold.ID, hold.DeviceID
		return true
	}
	return false
}

// emptied ends the jobs inside an ended hold.
func (c *controller) emptied(hold *fakeJob) {
	for _, job := range c.jobs {
		if job.Hold == hold.ID && job.FinishedAt == nil {
			job.kill("")
			job.KillReason, job.Origin = "hold "+hold.ID+" ended", ""
		}
	}
}

// heartbeat handles the heartbeats of a hold.
func (c *controller) heartbeat(w http.ResponseWriter, r *http.Request) {
	var req wire.HeartbeatRequest
	_ = json.NewDecoder(r.Body).Decode(&req)
	c.mu.Lock()
	defer c.mu.Unlock()
	if job := c.own(w, r, req.Submitter, "job_ended"); job != nil {
		c.beats++
		reply(w, 200, wire.HeartbeatAnswer{State: job.State, SessionSeconds: job.SessionSeconds})
	}
}

// fakeInput is the received input of a job.
type fakeInput struct {
	mu   sync.Mutex
	data []byte
	eof  bool
	more chan struct{} // closed at each change
}

func (i *fakeInput) take(frame wire.Frame) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.eof = i.eof || frame.Type == wire.FrameEOF
	if frame.Type == wire.FrameInput {
		i.data = append(i.data, frame.Payload[max(int64(len(i.data))-frame.Offset, 0):]...)
	}
	close(i.more)
	i.more = make(chan struct{})
	return nil
}

func (i *fakeInput) state(from int) (rest []byte, eof bool, more chan struct{}) {
	i.mu.Lock()
	defer i.mu.Unlock()
	return append([]byte(nil), i.data[from:]...), i.eof, i.more
}

// ack acknowledges the input until the connection ends.
func (i *fakeInput) ack(ctx context.Context, conn net.Conn) {
	for {
		data, _, more := i.state(0)
		if wire.WriteFrame(conn, wire.AckFrame(wire.StreamStdin, int64(len(data)), wire.StreamAck{Writer: 1})) != nil {
			return
		}
		select {
		case <-more:
		case <-ctx.Done():
			return
		}
	}
}

// noOutput is the output for a client that only sends input.
type noOutput struct{}

func (noOutput) Next(ctx context.Context) (relay.Record, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// attach runs the steps of a job with the input of the client.
func (c *controller) attach(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	job := c.find(w, r)
	c.mu.Unlock()
	if job == nil {
		return
	}
	offset, _ := strconv.ParseInt(r.URL.Query().Get("offset"), 10, 64)
	conn, err := relay.Upgrade(w, r)
	if err != nil {
		refuse(w, 426, "upgrade_required", err.Error())
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	in := job.input
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	work.Go(func() { in.ack(ctx, conn) })
	var s relay.Source = &script{controller: c, job: job, follow: true, abort: func() { conn.Close() }, input: in}
	if r.URL.Query().Get("input_only") == "true" {
		s = noOutput{}
	}
	if step(job.steps, "forward") != nil {
		s = serveForward(ctx, in)
	}
	_ = relay.Send(ctx, conn, offset, s, relay.SendOptions{Input: in.take})
}

// cat returns the next input of the job as its output, or nil at the end.
func (s *script) cat(ctx context.Context) (relay.Record, error) {
	for {
		rest, eof, more := s.input.state(s.read)
		switch {
		case len(rest) > 0:
			from := s.offset
			s.read += len(rest)
			s.offset += int64(len(rest))
			return relay.Data{Offset: from, Stream: wire.StreamStdout, Bytes: rest}, nil
		case eof:
			return nil, nil
		}
		select {
		case <-more:
		case <-s.job.killed:
			return nil, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

const fakeHostKey = "ecdsa-sha2-nistp256 AAAAE2VjZHNhLXNoYTItbmlzdHAyNTY="

// serveForward serves rc forward with the ports of this process.
func serveForward(ctx context.Context, in *fakeInput) relay.Source {
	near, far := net.Pipe()
	context.AfterFunc(ctx, func() { near.Close() })
	go tunnel.Serve(far, func() (map[int]bool, error) { return map[int]bool{os.Getpid(): true}, nil })
	go func() {
		defer near.Close()
		for read := 0; ; {
			rest, eof, more := in.state(read)
			if _, err := near.Write(rest); err != nil || eof {
				return
			}
			read += len(rest)
			select {
			case <-more:
			case <-ctx.Done():
				return
			}
		}
	}()
	return &forwarded{conn: near}
}

// forwarded is the output of rcd forward.
type forwarded struct {
	conn   net.Conn
	offset int64
}

func (f *forwarded) Next(context.Context) (relay.Record, error) {
	part := make([]byte, 32<<10)
	n, err := f.conn.Read(part)
	if err != nil {
		return relay.End{Length: f.offset, StreamEnd: wire.StreamEnd{State: "succeeded", Complete: true}}, nil
	}
	from := f.offset
	f.offset += int64(n)
	return relay.Data{Offset: from, Stream: wire.StreamStdout, Bytes: part[:n]}, nil
}
