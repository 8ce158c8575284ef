package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/relay"
	"rcd/wire"
)

// controller is a fake of the API. The command of a job, or the reason of a hold, contains steps that
// describe its behaviour:
//
//	out:TEXT err:TEXT   prints a line; _ is a space
//	gap:N               N bytes of output are missing
//	cut                 the first connection fails here
//	queue:N             queued for N requests; queue:0 stays queued
//	held:ID             waits for this job, ten minutes for each position
//	busy                rejected with no_wait
//	nogpu               no device has the label vram
//	mute                the first submit takes effect without a response
//	twin                at the cut, another job with the same prefix is submitted
//	flood:N             prints N lines of 16 bytes
//	hang                runs until it is killed
//	assigned            not started by its host yet
//	behind              the output ends, but the result is never reported
//	stalled             the first request after the output gets no response, and the job ends
//	unread              cannot be read after its end
//	numb                the first change takes effect without a response
//	cat                 prints its stdin
//	id:ID               has this ID
//	after:N             running for N requests
//	idle                its GPUs are idle since half an hour before its submission
//	unopened[:later]    has not opened its GPU while it runs; with later, it has by its end
//	away                its host is unreachable when it is killed
//	unbegun             its process has not started when it is killed
//	slow:N              ends N requests after it was killed
//	sshd                is the SSH server of a hold
//	forward             serves rc forward, with the ports of the test
//	exit:N              ends with this exit code
//	end:STATE[:REASON]  ends in this state without an exit code
//	never:STATE:REASON[:CODE]  ends in this state without a device
//	origin:WORD         the origin of its end
type controller struct {
	*httptest.Server
	mu   sync.Mutex
	jobs []*fakeJob
	// requests contains the jobs by request ID.
	requests map[string]*fakeJob
	drained  map[string]*wire.DrainRequest // by host
	// hanging is the number of streams at the step hang, looks that of reads of
	// queued jobs, views that of reads of running jobs, muted that of requests
	// without a response, shown that of reads of lists, beats that of heartbeats.
	hanging, looks, views, muted, shown, beats int
	polls                                      int  // number of reads of the device list
	leaderless                                 bool // see the command leaderless of scripts
	noGPU                                      bool // a job with the step nogpu was refused
	admin                                      bool // the token is that of an administrator, and c1 is the only controller
}

type fakeJob struct {
	wire.Job
	steps  []string
	looks  int // left before it is placed; negative: unlimited
	views  int // left before it ends; negative: unlimited
	killed chan struct{}
	cut    bool
	over   bool // its output has ended
	muted  bool // one request did not get a response
	input  *fakeInput
}

func newController(host string) *controller {
	c := &controller{requests: map[string]*fakeJob{}, drained: map[string]*wire.DrainRequest{}}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/jobs", c.submit)
	mux.HandleFunc("GET /v1/jobs", c.list)
	mux.HandleFunc("GET /v1/jobs/{id}", c.view)
	mux.HandleFunc("POST /v1/jobs/{id}/kill", c.kill)
	mux.HandleFunc("POST /v1/jobs/{id}/release", c.release)
	mux.HandleFunc("POST /v1/jobs/{id}/extend", c.extend)
	mux.HandleFunc("POST /v1/jobs/{id}/heartbeat", c.heartbeat)
	mux.HandleFunc("GET /v1/jobs/{id}/stream", c.stream)
	mux.HandleFunc("GET /v1/jobs/{id}/attach", c.attach)
	mux.HandleFunc("GET /v1/events", c.events)
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /v1/", c.fixture)
	mux.HandleFunc("GET /v1/ps", c.ps)
	for _, pattern := range []string{"GET /v1/arrays/{id}", "GET /v1/hosts/{id}/results"} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			refuse(w, 404, wire.CodeNotFound, "there is no "+r.PathValue("id"))
		})
	}
	mux.HandleFunc("POST /v1/volumes:list", listVolumes)
	mux.HandleFunc("POST /v1/bundles", func(w http.ResponseWriter, _ *http.Request) {
		refuse(w, 507, wire.CodeDiskFull, "the disks of the controllers are full")
	})
	mux.HandleFunc("DELETE /v1/devices/{id}", retire)
	mux.HandleFunc("DELETE /v1/hosts/{id}", retire)
	mux.HandleFunc("DELETE /v1/members/{id}", removeMember)
	mux.HandleFunc("POST /v1/members/{id}/lead", func(w http.ResponseWriter, r *http.Request) {
		if r.PathValue("id") == "c3" {
			refuse(w, 409, wire.CodeCannotLead, "controller c3 has no vote yet")
			return
		}
		reply(w, 200, wire.Leadership{Leader: r.PathValue("id")})
	})
	mux.HandleFunc("POST /v1/ca/rotate", func(w http.ResponseWriter, _ *http.Request) {
		reply(w, 200, wire.CA{Pin: "cd34", Certificate: "-----BEGIN CERTIFICATE-----\n"})
	})
	mux.HandleFunc("GET /v1/backup", backup)
	mux.HandleFunc("POST /v1/raft/snapshot", func(w http.ResponseWriter, _ *http.Request) {
		reply(w, 200, wire.Snapshot{Node: "c1", Index: 4119, First: 24, Backup: "/var/backups/rc/rc-c1-20260102T030405Z.backup"})
	})
	mux.HandleFunc("POST /v1/backup/parts", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("POST /v1/backup/restore", restoreBackup)
	mux.HandleFunc("GET /v1/devices", c.devices)
	mux.HandleFunc("POST /v1/hosts/{id}/{drain}", c.drain)
	mux.HandleFunc("GET /v1/hosts/{id}/drain", c.drainPlan)
	mux.HandleFunc("PATCH /v1/settings", setSettings)
	mux.HandleFunc("POST /v1/quotas", setQuota)
	c.serveServices(mux)
	mux.HandleFunc("PUT /v1/issuers/staff", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(staffIssuer)) })
	mux.HandleFunc("DELETE /v1/issuers/staff", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("PATCH /v1/people/ann", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("POST /v1/tokens", createToken)
	mux.HandleFunc("DELETE /v1/tokens/{id}", func(w http.ResponseWriter, r *http.Request) {
		if id := r.PathValue("id"); id != "ann" {
			refuse(w, 404, wire.CodeNotFound, "no such token; see: rc token list")
		}
	})
	mux.HandleFunc("POST /v1/devices/{id}/clear", func(w http.ResponseWriter, r *http.Request) {
		if r.PathValue("id") != "box:gpu2" {
			refuse(w, 409, "device_not_cleared", "box:gpu0 is not in quarantine; look with: rc devices")
		}
	})
	c.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(wire.HeaderInstance, "00000000-0000-4000-8000-000000000000")
		w.Header().Set(wire.HeaderVersion, "0.11.0")
		w.Header().Set(wire.HeaderNode, "c1")
		w.Header().Set(wire.HeaderLeader, "c1")
		r.Header.Set(wire.HeaderRequestID, strings.TrimSuffix(r.Header.Get(wire.HeaderRequestID), wire.VersionGuard))
		if r.URL.Query().Get("stale") == "true" {
			w.Header().Set(wire.HeaderAge, "12000")
		}
		if r.Header.Get("Authorization") != "Bearer secret" {
			refuse(w, 401, wire.CodeUnauthorized, "no such token; set RC_TOKEN to one that the controllers know", steps.ShowLogin)
			return
		}
		mux.ServeHTTP(w, r)
	}))
	c.Listener.Close()
	l, err := net.Listen("tcp", host+":0")
	if err != nil {
		panic(err)
	}
	c.Listener = l
	c.Start()
	return c
}

func refuse(w http.ResponseWriter, status int, code, text string, next ...suggest.Step) {
	reply(w, status, wire.Error{Code: code, Message: suggest.Text(text).With(next...).String(), Steps: next})
}

func reply(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v)
}

func (c *controller) submit(w http.ResponseWriter, r *http.Request) {
	var req wire.SubmitRequest
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
		refuse(w, 400, wire.CodeBadRequest, err.Error())
		return
	}
	if len(req.Command) == 3 && req.Command[0] == "bash" { // from rc mcp
		req.Command = strings.Fields(req.Command[2])
	}
	if slices.Equal(req.Command, []string{"rc", "slurm", "batch", "srun"}) { // its command is in its name
		req.Command = strings.Fields(req.Name)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case r.Header.Get(wire.HeaderRequestID) == "":
		refuse(w, 400, wire.CodeBadRequest, "a submit of rc carries a request ID")
		return
	case req.DeviceID == "no:such":
		refuse(w, 400, "unknown_device", "there is no device no:such; look with: rc devices")
		return
	case strings.HasPrefix(req.Selector, describe.GPULabel) && step(req.Command, "nogpu") != nil:
		c.noGPU = true
		refuse(w, 400, failure.CodeNoMatch, "no registered device matches \"vram\"; see: rc devices")
		return
	case req.NoWait && (step(req.Command, "busy") != nil || req.Reason == "busy"):
		refuse(w, 409, wire.CodeNoDevice, "busy")
		return
	}
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	job := &fakeJob{killed: make(chan struct{}), input: &fakeInput{more: make(chan struct{})}, steps: req.Command, views: -1, Job: wire.Job{
		ID: fmt.Sprintf("j-%d", len(c.jobs)+1), Kind: "job", Command: req.Command, Cwd: req.Cwd, Env: req.Env, Reason: req.Reason, Name: req.Name,
		Submitter: req.Submitter, Priority: req.Priority, Selector: req.Selector, DeviceID: req.DeviceID,
		MaxRuntimeSeconds: req.MaxRuntimeSeconds, SubmittedAt: now, QueuedAt: &now, State: "queued",
		Stdio: req.Stdio, SessionSeconds: req.SessionSeconds, Count: req.Count, Retries: req.Retries, Image: req.Image, Mounts: req.Mounts, Notify: req.Notify,
		NoGPU: req.NoGPU, MemoryBytes: req.MemoryBytes, VRAMBytes: req.VRAMBytes, CPUs: req.CPUs, Entrypoint: req.Entrypoint, Pull: req.Pull, Secrets: req.Secrets,
	}}
	if job.After, job.AfterAny = req.After, req.AfterAny; len(req.After) > 0 {
		job.Gates = []string{wire.WaitAfter}
	}
	if (req.Hold != "" || req.Job != "") && !c.enter(w, &req, job) {
		return
	}
	if earlier := c.requests[r.Header.Get(wire.HeaderRequestID)]; earlier != nil {
		reply(w, 201, earlier.Job)
		return
	}
	c.requests[r.Header.Get(wire.HeaderRequestID)] = job
	if req.Kind == describe.KindHold {
		job.Kind, job.Command, job.steps = describe.KindHold, []string{"hold"}, strings.Fields(req.Reason)
	}
	if id := step(job.steps, "id"); id != nil {
		job.ID = id[0]
	}
	if n := step(job.steps, "rank"); n != nil { // of two hosts
		job.Rank, job.Hosts = number(n[0]), 2
	}
	if n := step(job.steps, "after"); n != nil {
		job.views = number(n[0])
	}
	if n := step(job.steps, "queue"); n != nil {
		job.looks = number(n[0])
		if job.looks == 0 {
			job.looks = -1
		}
	} else {
		job.place()
	}
	if step(job.steps, "orphan") != nil { // its parent has already failed
		job.State, job.Code, job.Message, job.Gates = "killed", "dependency_failed", "cancelled (j-1 failed)", nil
	}
	c.jobs = append(c.jobs, job)
	if step(job.steps, "mute") != nil {
		c.mute(r)
		return
	}
	reply(w, 201, job.Job)
}

// place assigns the device, or ends the job without one.
func (j *fakeJob) place() {
	start := j.SubmittedAt.Add(time.Second)
	if end := step(j.steps, "never"); end != nil {
		j.State, j.KillReason, j.FinishedAt = end[0], end[1], &start
		if len(end) > 2 {
			j.Code = end[2]
		}
		return
	}
	if j.DeviceID == "" {
		j.DeviceID = "box:gpu7"
	}
	j.State, j.StartedAt, j.Lease = "running", &start, strings.Replace(j.ID, "j-", "l-", 1)
	if step(j.steps, "idle") != nil {
		j.Idle = &wire.Idle{Since: start.Add(-30 * time.Minute), EndsAt: start.Add(30 * time.Minute)}
	}
	if step(j.steps, "unopened") != nil {
		j.UnopenedGPU = &wire.UnopenedGPU{JobID: j.ID, Message: "job " + j.ID + " has not opened its GPU yet"}
	}
	if step(j.steps, "assigned") != nil {
		j.State, j.StartedAt = "assigned", nil
	}
}

// finish ends the job as described by its steps.
func (j *fakeJob) finish() {
	end := j.StartedAt.Add(90 * time.Second)
	j.FinishedAt = &end
	if when := step(j.steps, "unopened"); when != nil {
		j.UnopenedGPU, j.Cards, j.Used = nil, []wire.Card{{Count: 1, CUDA: "12.8"}}, &wire.Used{MeanGPUPercent: new(0)}
		if when[0] == "later" {
			j.Used.PeakGPUBytes = 1 << 30
		}
	}
	if origin := step(j.steps, "origin"); origin != nil {
		j.Origin = origin[0]
	}
	switch code, other := step(j.steps, "exit"), step(j.steps, "end"); {
	case other != nil:
		j.State = other[0]
		if len(other) > 1 {
			j.KillReason = other[1]
		}
	case code != nil && code[0] != "0":
		n := number(code[0])
		j.State, j.ExitCode, j.Message = "failed", &n, "failed with exit code "+code[0]
		if j.SetupFailed = step(j.steps, "setup") != nil; j.SetupFailed {
			j.Code, j.Message = "exited", "set-up "+j.Message
		}
	default:
		zero := 0
		j.State, j.ExitCode = "succeeded", &zero
	}
}

// step returns the arguments of a step, or nil.
func step(command []string, name string) []string {
	for _, word := range command {
		if parts := strings.Split(word, ":"); parts[0] == name {
			return append(parts[1:], "")[:max(len(parts)-1, 1)]
		}
	}
	return nil
}

func number(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}

// find returns a job by its ID.
func (c *controller) find(w http.ResponseWriter, r *http.Request) *fakeJob {
	for _, job := range c.jobs {
		if job.ID == r.PathValue("id") {
			return job
		}
	}
	refuse(w, 404, wire.CodeNotFound, "there is no job "+r.PathValue("id")+"; look with: rc jobs")
	return nil
}

func (c *controller) view(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	job := c.find(w, r)
	if job == nil {
		return
	}
	if job.over && step(job.steps, "stalled") != nil && !job.muted {
		job.muted = true
		job.finish()
		c.mute(r)
		return
	}
	if job.FinishedAt != nil && step(job.steps, "unread") != nil {
		refuse(w, 404, wire.CodeNotFound, "it must not be read")
		return
	}
	view := wire.JobView{}
	switch job.State {
	case "running":
		c.views++
		if job.views == 0 {
			job.finish()
			close(job.killed)
		}
		job.views--
	case "queued":
		c.looks++
		if job.looks == 0 {
			job.place()
		} else {
			view.QueuePosition = max(job.looks, 1)
			view.Waiting = waitingFor(job, view.QueuePosition)
			job.looks--
		}
	}
	view.Job = job.Job
	reply(w, 200, view)
}

// waitingFor returns why a job with the step held:ID waits.
func waitingFor(job *fakeJob, place int) *wire.Waiting {
	holder := step(job.steps, "held")
	if holder == nil {
		return nil
	}
	now := job.SubmittedAt
	latest := now.Add(time.Duration(place) * 10 * time.Minute)
	w := &wire.Waiting{
		Reasons:       []wire.WaitReason{{Code: wire.WaitDeviceBusy, Message: "box:gpu7 is held by bob with job " + holder[0] + "."}},
		ExpectedStart: wire.ExpectedStart{Earliest: &now, Latest: &latest},
	}
	if place > 1 {
		w.Reasons = append(w.Reasons, wire.WaitReason{Code: wire.WaitBehind, JobsAhead: place - 1, Message: "They are ahead."})
	}
	return w
}

func retire(w http.ResponseWriter, r *http.Request) {
	switch r.PathValue("id") {
	case "box:gpu0":
		refuse(w, 409, "device_busy", "box:gpu0 is held under lease l-7; end its job first.")
	case "box":
		refuse(w, 409, "device_busy", "The agent of \"box\" is in contact; stop it first.")
	default:
		reply(w, 200, wire.Retired{Retired: r.PathValue("id"), Note: "its jobs stay in the history"})
	}
}

func removeMember(w http.ResponseWriter, r *http.Request) {
	if r.PathValue("id") == "c2" {
		refuse(w, 409, wire.CodeQuorumLost, "without c2 the cluster would stop")
		return
	}
	reply(w, 200, wire.MemberRemoved{Removed: r.PathValue("id"), Quorum: wire.Quorum{Voters: 2, Reachable: 2, Needed: 2}})
}

func (c *controller) count(n *int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*n++
}

func (c *controller) list(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shown++
	list := wire.JobList{Jobs: []wire.Job{}}
	q := r.URL.Query()
	first := len(c.jobs)
	if q.Get("cursor") != "" {
		first = number(q.Get("cursor"))
	}
	for i := first - 1; i >= 0; i-- {
		if len(list.Jobs) == number(q.Get("limit")) {
			list.NextCursor = strconv.Itoa(i + 1)
			break
		}
		job := c.jobs[i].Job
		fits := func(name, value string) bool { return q.Get(name) == "" || q.Get(name) == value }
		if fits("state", job.State) && fits("device", job.DeviceID) && fits("submitter", job.Submitter) && fits("hold", job.Hold) && fits("name", job.Name) {
			list.Jobs = append(list.Jobs, job)
		}
	}
	reply(w, 200, list)
}

func (c *controller) kill(w http.ResponseWriter, r *http.Request) {
	var req wire.KillRequest
	_ = json.NewDecoder(r.Body).Decode(&req)
	c.mu.Lock()
	defer c.mu.Unlock()
	job := c.find(w, r)
	switch {
	case job == nil:
	case req.Submitter != job.Submitter:
		refuse(w, 403, "not_job_owner", "the job belongs to "+job.Submitter+"; use --as if that is you")
	case job.FinishedAt != nil:
		refuse(w, 409, "not_cancellable", "the job has ended: "+job.State)
	default:
		job.kill("killed by " + req.Submitter)
		c.emptied(job)
		c.numb(job, r)
	}
}

func (c *controller) stream(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	job := c.find(w, r)
	c.mu.Unlock()
	if job == nil {
		return
	}
	offset, err := strconv.ParseInt(r.URL.Query().Get("offset"), 10, 64)
	if first := len(job.Command); r.URL.Query().Has("tail") || r.URL.Query().Has("since") {
		if r.URL.Query().Has("tail") {
			first -= number(r.URL.Query().Get("tail"))
		} else if first, err = firstSince(job, r.URL.Query().Get("since")); err != nil {
			refuse(w, 400, wire.CodeBadRequest, err.Error())
			return
		}
		offset, err = stepOffset(job, first), nil
		w.Header().Set(wire.HeaderLogOffset, strconv.FormatInt(offset, 10))
	}
	if err != nil {
		refuse(w, 400, wire.CodeBadRequest, "no offset")
		return
	}
	conn, err := relay.Upgrade(w, r)
	if err != nil {
		refuse(w, 426, "upgrade_required", err.Error())
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	s := &script{controller: c, job: job, follow: r.URL.Query().Get("follow") != "false", abort: func() { conn.Close() }}
	if job.Stdio == "stdin" {
		s.input = job.input
	}
	_ = relay.Send(ctx, conn, offset, s, relay.SendOptions{})
}

// stepTime returns when a job writes the output of a step, in Unix ms: one step each minute.
func stepTime(step int) int64 {
	return time.Date(2026, 12, 24, 15, 4+step, 5, 123e6, time.UTC).UnixMilli()
}

// firstSince returns the first step with output at or after a time.
func firstSince(job *fakeJob, since string) (first int, err error) {
	at, err := time.Parse(time.RFC3339, since)
	for first < len(job.Command) && stepTime(first) < at.UnixMilli() {
		first++
	}
	return first, err
}

// stepOffset returns the offset of a step of a job that only prints lines.
func stepOffset(job *fakeJob, first int) (offset int64) {
	for _, step := range job.Command[:max(first, 0)] {
		_, text, _ := strings.Cut(step, ":")
		offset += int64(len(text) + 1)
	}
	return offset
}

// script produces the output of a job from its steps.
type script struct {
	controller *controller
	job        *fakeJob
	follow     bool
	abort      func()
	at         int
	offset     int64
	flooded    int
	input      *fakeInput // of an attached job, and how far it has been read
	read       int
}

const floodLine = "fifteen letters\n"

// flood is a block of output, as read by a shim.
var flood = bytes.Repeat([]byte(floodLine), 2048)

func (s *script) Next(ctx context.Context) (relay.Record, error) {
	for s.at < len(s.job.Command) {
		name, text, _ := strings.Cut(s.job.Command[s.at], ":")
		s.at++
		line := []byte(strings.ReplaceAll(text, "_", " ") + "\n")
		from := s.offset
		switch name {
		case "out", "err":
			stream := wire.StreamStdout
			if name == "err" {
				stream = wire.StreamStderr
			}
			s.offset += int64(len(line))
			return relay.Data{Offset: from, Stream: stream, Bytes: line, Times: []wire.Stamp{{Offset: from, MS: stepTime(s.at - 1)}}}, nil
		case "bar": // a state of a progress bar
			state := []byte("\r" + text)
			s.offset += int64(len(state))
			return relay.Data{Offset: from, Stream: wire.StreamStderr, Bytes: state}, nil
		case "gap":
			s.offset += int64(number(text))
			return relay.Gap{From: from, To: s.offset, Cause: "spool bound"}, nil
		case "flood":
			if s.flooded < number(text)*len(floodLine) {
				n := min(number(text)*len(floodLine)-s.flooded, len(flood))
				s.at--
				s.flooded += n
				s.offset += int64(n)
				return relay.Data{Offset: from, Stream: wire.StreamStdout, Bytes: flood[:n]}, nil
			}
		case "cut":
			if s.firstCut() {
				time.Sleep(50 * time.Millisecond) // what came before is out
				s.abort()
			}
		case "cat":
			if s.input != nil {
				s.at--
				record, err := s.cat(ctx)
				if record != nil || err != nil {
					return record, err
				}
				s.at++
			}
		case "sshd":
			if from == 0 {
				s.at--
				line, _ = json.Marshal(wire.SSHServer{Socket: "rc-ssh-1", HostKey: fakeHostKey, User: "ann"})
				s.offset = int64(len(line)) + 1
				return relay.Data{Stream: wire.StreamStdout, Bytes: append(line, '\n')}, nil
			}
			fallthrough
		case "hang":
			if !s.follow {
				return s.end(), nil
			}
			s.controller.count(&s.controller.hanging)
			select {
			case <-s.job.killed:
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
	}
	return s.end(), nil
}

func (s *script) firstCut() bool {
	s.controller.mu.Lock()
	defer s.controller.mu.Unlock()
	first := !s.job.cut
	s.job.cut = true
	if first && step(s.job.steps, "twin") != nil {
		s.controller.jobs = append(s.controller.jobs, &fakeJob{Job: wire.Job{ID: s.job.ID + "0", State: "queued"}, looks: -1})
	}
	return first
}

func (s *script) end() relay.End {
	s.controller.mu.Lock()
	defer s.controller.mu.Unlock()
	s.job.over = true
	behind := step(s.job.steps, "behind") != nil || step(s.job.steps, "stalled") != nil
	if s.job.FinishedAt == nil && s.follow && step(s.job.steps, "slow") == nil && !behind {
		s.job.finish()
	}
	return relay.End{Length: s.offset, StreamEnd: wire.StreamEnd{State: s.job.State, Complete: behind || s.job.FinishedAt != nil}}
}
