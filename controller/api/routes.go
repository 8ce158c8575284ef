package api

import (
	"net/http"
	"slices"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// route is one route of the API: its handler and its description. Both the mux and the OpenAPI
// document use the same list.
type route struct {
	pattern string     // in the syntax of http.ServeMux
	role    model.Role // 0: a join code, or nothing for a plain route

	// Exactly one of these serves the route.
	write attempt                                                // changes the lease table
	show  func(*view, *http.Request, auth.Identity) (any, error) // reads it, and returns the JSON body
	read  handler                                                // any other response
	plain http.HandlerFunc                                       // without a token and without errors

	contacts bool                                         // for show: with the last contacts of hosts
	changes  func(*view, *http.Request) (interest, error) // for show: which events may change the response, if it can wait

	// class selects which limit on concurrent reads applies. A GET route defaults to bulk, the
	// strictest.
	class readClass

	// hosts, for a read: tokens of agents can use it too.
	hosts bool
	// callers, for a read: tokens with the role caller can use it too.
	callers bool
	// anonymous, for a write: its body has the credential.
	anonymous bool
	// edge: only for clients, never forwarded.
	edge bool
	// local routes do not use the lease table, so they work even without a leader or after the
	// controller has halted.
	local bool
	// submits, for a write: it adds jobs. The number of concurrent submits is limited.
	submits bool
	// large, for a write: the body can have up to wire.MaxBody bytes.
	large bool
	// unlogged, for a write: the lease table does not contain the change, so a request ID has no effect.
	unlogged bool

	summary  string
	query    []parameter
	request  any  // a value of the type of the body, or a contentType; nil: no body
	optional bool // the body may be omitted
	status   int  // of a successful response; 0: 200
	response any  // a value of the type of the response, or a contentType; nil: an empty body
	codes    []command.Code
}

// contentType is the type of a body that is not JSON.
type contentType string

// parameter is a query parameter.
type parameter struct {
	name, text string
	kind       any // a value of its type
}

// Query parameters of several routes.
var (
	staleParams = []parameter{
		{"consistency", "linearizable (the default) or stale: the current state of this controller, with its age in Rc-Age-Ms", ""},
		{"stale", "the same as consistency=stale", false},
	}
	waitParams = append([]parameter{
		{"index", "the Rc-Index of the last response: wait until a later event may have changed the response", uint64(0)},
		{"wait", "maximum time to wait, such as 30s (the default) or 5m (the maximum); up to 1/16 is added", ""},
	}, staleParams...)
	outputParams = append([]parameter{
		{"offset", "offset of the first byte, from 0", uint64(0)},
		{"tail", "instead of an offset, start this many lines from the end, at most 100000; at most 16 MiB are searched", uint64(0)},
		{"since", "instead of an offset, start at the first line written (even partly) since this time: a duration such as 10m, a time such as 2026-03-01T12:00:00Z, or a date in UTC", ""},
		{"until", "without follow: the offset after the last byte, or 0 for all output that exists", uint64(0)},
		{"follow", "continue until the end of the job (the default)", true},
		{"skip_redrawn", "without follow: omit runs of 1 KiB or more of progress bar states that later ones replace; in frames, each is a gap with the cause " + wire.GapRedrawn, false},
	}, staleParams...)
)

// routes lists all routes.
func (s *server) routes() []route {
	return slices.Concat(s.jobRoutes(), s.killPageRoutes(), s.arrayRoutes(), s.againRoutes(), s.changeRoutes(), s.bundleRoutes(), s.resultsRoutes(), s.uploadRoutes(),
		s.servedRoutes(), s.releaseRoutes(), s.deleteResultsRoutes(), s.fetchedRoutes(), s.pageRoutes(), s.unfetchedRoutes(), s.volumeRoutes(), s.storageRoutes(), s.serviceRoutes(), s.fleetRoutes(), s.groupRoutes(), s.issuerRoutes(), s.signInRoutes(), s.backupRoutes(), s.edgeRoutes())
}

func (s *server) jobRoutes() []route {
	return []route{
		{
			pattern: "POST /v1/jobs", role: model.RoleClient, write: change(s.submit), submits: true,
			summary: "Submit a job, a hold or a copy. It is placed or queued before the response. A job inside your hold and a copy are placed immediately.",
			request: wire.SubmitRequest{}, status: http.StatusCreated, response: wire.Job{},
			codes: enqueueCodes(wire.CodeNoDevice),
		}, {
			pattern: "POST /v1/jobs:batch", role: model.RoleClient, write: change(s.submitBatch), submits: true,
			summary: "Atomically submit an array of jobs under one request ID.",
			request: wire.BatchRequest{}, status: http.StatusCreated, response: wire.Batch{},
			codes: enqueueCodes(command.ArrayTooLarge),
		}, {
			pattern: "GET /v1/jobs", role: model.RoleViewer, show: (*view).listJobs, changes: jobsInterest,
			summary: "List jobs, newest first.",
			query: append([]parameter{
				{"limit", "maximum number of jobs, 1 to 200 (default 20)", 0},
				{"pages", "join up to this many pages, 1 (the default) to 10; a response with large jobs has fewer", 0},
				{"device", "only jobs on this device or host, or pinned to it", ""},
				{"submitter", "only this submitter's jobs", ""},
				{"name", "only jobs with exactly this name", ""},
				{"state", "only jobs in this state", ""},
				{"hold", "only jobs inside this hold (complete ID)", ""},
				{"array", "only members of this array, such as a-12", ""},
				{"by_array", "only the newest matching member of each array, and the array itself in arrays", false},
				{"cursor", "next_cursor of the previous page, which includes the filters and the limit", ""},
			}, waitParams...),
			response: wire.JobList{},
		}, {
			pattern: "GET /v1/jobs/{id}", role: model.RoleViewer, show: s.showJob, changes: jobInterest, class: quick,
			summary: "Show one job by its ID. A queued job includes its position and the reasons why it waits.",
			query:   waitParams, response: wire.JobView{},
			codes: []command.Code{wire.CodeNotFound, wire.CodeAmbiguous},
		}, {
			pattern: "POST /v1/jobs/{id}/kill", role: model.RoleClient, write: change(s.kill),
			summary: "Kill a job. A queued job is canceled immediately. A running job stops asynchronously; its state shows the result.",
			request: wire.KillRequest{}, codes: ownedCodes(command.NotCancellable, command.FeatureRefused),
		}, {
			pattern: "POST /v1/jobs/{id}/requeue", role: model.RoleClient, write: change(s.requeue),
			summary: "Stop a job and queue it again with the same ID and logs. The grace signal is sent asynchronously. A queued job is unaffected.",
			request: wire.RequeueRequest{}, optional: true, response: wire.Job{},
			codes: ownedCodes(command.NotRequeueable, command.FeatureRefused),
		}, {
			pattern: "POST /v1/jobs/{id}/extend", role: model.RoleClient, write: change(s.extend),
			summary: "Increase the maximum runtime of a job, up to the limit of its device.",
			request: wire.ExtendRequest{}, response: wire.Job{},
			codes: ownedCodes(command.NotExtendable, command.RuntimeAboveLimit, command.HostOfGroup, command.AboveMax),
		}, {
			pattern: "POST /v1/jobs/{id}/files", role: model.RoleClient, write: change(s.files),
			summary: "Report that a job's files have been copied to its host, so that the job can start.",
			request: wire.FilesRequest{}, optional: true, response: wire.Job{}, codes: ownedCodes(command.NoFiles),
		}, {
			pattern: "POST /v1/jobs/{id}/release", role: model.RoleClient, write: change(s.release),
			summary: "Release the lease of a hold or a job.",
			request: wire.ReleaseRequest{}, response: wire.Job{}, codes: ownedCodes(command.NotReleasable),
		}, {
			pattern: "GET /v1/jobs/{id}/gpus", role: model.RoleViewer, write: s.gpus, unlogged: true, class: quick,
			summary:  "Show a running job's current GPU usage, as measured by its host. The list is empty if the host does not respond in time.",
			response: []wire.GPUUse{}, codes: []command.Code{wire.CodeNotFound},
		}, {
			pattern: "GET /v1/jobs/{id}/gpus/history", role: model.RoleViewer, write: s.gpuHistory, unlogged: true, class: quick,
			summary:  "Show a job's GPU utilization and GPU memory over time, for as long as its host keeps its record.",
			response: wire.GPUHistory{}, codes: []command.Code{wire.CodeNotFound},
		}, {
			pattern: "POST /v1/jobs/{id}/heartbeat", role: model.RoleClient, write: change(s.heartbeat), unlogged: true,
			summary: "Send a heartbeat for a hold with a session. The hold ends after session_seconds without one.",
			request: wire.HeartbeatRequest{}, optional: true, response: wire.HeartbeatAnswer{},
			codes: ownedCodes(wire.CodeJobEnded),
		}, {
			pattern: "GET /v1/jobs/{id}/logs", role: model.RoleViewer, read: within(s.readers, s.logs), edge: true, class: quick,
			summary: "Read a job's logs as plain bytes. If the job runs inside a hold or another job, only its owner can read them.",
			query: append([]parameter{
				{"timestamps", "prefix each line with a UTC timestamp, such as 2026-03-01 12:00:00.000", false},
			}, outputParams...),
			response: contentType("text/plain; charset=utf-8"),
			codes:    []command.Code{wire.CodeNotFound, wire.CodeAmbiguous, wire.CodeLogsNotStored, wire.CodeTimesUnknown, command.NotJobOwner},
		}, {
			pattern: "GET /v1/jobs/{id}/stream", role: model.RoleViewer, read: within(s.readers, s.stream), class: quick,
			summary: "Read a job's logs in frames, resumable at any offset, over an upgraded connection (Upgrade: " + wire.StreamProtocol + ").",
			query:   outputParams, status: http.StatusSwitchingProtocols,
			codes: []command.Code{wire.CodeNotFound, wire.CodeAmbiguous, wire.CodeLogsNotStored, wire.CodeTimesUnknown, command.NotJobOwner},
		}, {
			pattern: "GET /v1/jobs/{id}/attach", role: model.RoleViewer, read: within(s.readers, s.attach), class: exempt,
			summary: "Attach to the terminal, pipe or stdin of your job: its output and, for one writer, its input, in frames, resumable at any offset, " +
				"over an upgraded connection (Upgrade: " + wire.StreamProtocol + ").",
			query: append([]parameter{
				{"offset", "offset of the first byte of output, from 0", uint64(0)},
				{"take_over", "replace the current writer; the first ack of input contains the new writer number and the offset of the next input", false},
				{"if_free", "with take_over: if another client sends input, end the stream with the error " + wire.CodeInputInUse, false},
				{"input_only", "for a writer: send no output", false},
				{"lease", "refuse the request unless the job still has this lease, so that no keystroke reaches a later attempt", ""},
				{"writer", "resume as the writer with this number", uint64(0)},
				{"window", "for a writer: the requested number of unacknowledged bytes; each ack of input contains the permitted number, " +
					"or 65536 if it is missing", uint64(0)},
				{"submitter", "the submitter of the job; without it, only the token is checked", ""},
			}, staleParams...),
			status: http.StatusSwitchingProtocols,
			codes: []command.Code{wire.CodeNotFound, wire.CodeAmbiguous, wire.CodeNotAttachable, wire.CodeNotPlaced, wire.CodeNotReady,
				command.NotJobOwner},
		}, {
			pattern: "POST /v1/streams/{id}", role: model.RoleViewer, read: s.streamInput, local: true,
			summary: "Send frames to an open stream. Its response has the type " + wire.StreamMediaType + " and the ID in " + wire.HeaderStream + ".",
			query:   []parameter{{"at", "number of bytes already sent to the stream", uint64(0)}},
			codes:   []command.Code{wire.CodeBadRequest, wire.CodeNotFound, wire.CodeBodyTooLarge},
		},
	}
}

func (s *server) fleetRoutes() []route {
	return []route{
		{
			pattern: "GET /v1/devices", role: model.RoleViewer, show: s.listDevicesWithLoad, contacts: true, changes: devicesInterest,
			summary: "List the devices by ID, with their holders and current GPU usage.",
			query: append([]parameter{
				{"slots", "list the slots for jobs without a GPU instead", false},
				{"prefix", "only devices whose IDs start with this text, such as box:", ""},
				{"ids", "only these devices: up to 200 IDs, separated by commas", ""},
				{"use", "only devices that are ready, have no job and are not drained: free, or outside if a process without a lease uses them", ""},
				{"limit", "maximum number of devices, from 1 (default: all)", 0},
			}, waitParams...),
			response: []wire.DeviceView{},
		}, {
			pattern: "GET /v1/devices/{id}/describe", role: model.RoleViewer, show: s.describeWithLoad, contacts: true, changes: deviceInterest,
			summary: "Show the details of a device: labels, usage sheet, recent jobs.",
			query:   waitParams, response: wire.Describe{}, codes: []command.Code{wire.CodeNotFound},
		}, {
			pattern: "POST /v1/devices/{id}/clear", role: model.RoleAdmin, write: s.clear,
			summary: "Return a device to service after an operator has checked that it is free, or remove its suspect mark.",
			codes:   []command.Code{command.DeviceNotCleared},
		}, {
			pattern: "POST /v1/devices/{id}/fault", role: model.RoleAgent, write: change(s.fault),
			summary: "Take a device out of service until an operator clears it.",
			request: wire.FaultRequest{}, codes: []command.Code{command.DeviceNotFound},
		}, {
			pattern: "DELETE /v1/devices/{id}", role: model.RoleAdmin, write: s.retire,
			summary:  "Remove a device from the cluster.",
			response: wire.Retired{}, codes: []command.Code{command.DeviceNotFound, command.DeviceBusy},
		}, {
			pattern: "GET /v1/hosts", role: model.RoleViewer, show: (*view).listHosts, contacts: true, changes: stateInterest,
			summary: "List the GPU hosts by name, with their state, version, devices and jobs.",
			query:   waitParams, response: []wire.Host{},
		}, {
			pattern: "DELETE /v1/hosts/{id}", role: model.RoleAdmin, write: s.retireHost,
			summary:  "Remove a host and its devices from the cluster.",
			response: wire.Retired{}, codes: []command.Code{wire.CodeNotFound, command.DeviceBusy},
		}, {
			pattern: "GET /v1/hosts/{id}/drain", role: model.RoleViewer, show: (*view).drainPlan,
			summary:  "List a host's jobs with what its drain does to each, or what a new drain would do.",
			response: wire.DrainPlan{}, codes: []command.Code{wire.CodeNotFound},
		}, {
			pattern: "POST /v1/hosts/{id}/drain", role: model.RoleAdmin, write: change(s.drain),
			summary: "Place no new jobs on a host. Preemptible jobs and services leave it, and other jobs continue until the deadline.",
			request: wire.DrainRequest{}, optional: true, codes: []command.Code{wire.CodeNotFound},
		}, {
			pattern: "POST /v1/hosts/{id}/undrain", role: model.RoleAdmin, write: s.undrain,
			summary: "Allow new jobs on a drained host again.", codes: []command.Code{wire.CodeNotFound},
		}, {
			pattern: "POST /v1/racks/{id}/drain", role: model.RoleAdmin, write: change(s.drainRack),
			summary: "Drain all hosts of a rack at once.",
			request: wire.DrainRequest{}, optional: true, codes: []command.Code{wire.CodeNotFound, command.FeatureRefused},
		}, {
			pattern: "POST /v1/racks/{id}/undrain", role: model.RoleAdmin, write: s.undrainRack,
			summary: "Allow new jobs on all hosts of a rack again.", codes: []command.Code{wire.CodeNotFound, command.FeatureRefused},
		}, {
			pattern: "POST /v1/ca/rotate", role: model.RoleAdmin, write: s.rotateCA, unlogged: true,
			summary:  "Rotate the cluster key and the certificate authority. All controllers must respond.",
			response: wire.CA{}, codes: []command.Code{wire.CodeMemberSilent},
		}, {
			pattern: "PUT /v1/ca", role: model.RoleAdmin, write: change(s.rotateCATo), unlogged: true,
			summary: "Replace the cluster key with the given key, which also replaces the certificate authority. All controllers must respond.",
			request: wire.CARequest{}, response: wire.CA{}, codes: []command.Code{wire.CodeMemberSilent},
		}, {
			pattern: "GET /v1/explain", role: model.RoleViewer, show: (*view).explain,
			summary: "Explain where a job with a selector could run, or why a queued job waits.",
			query: append([]parameter{
				{"selector", "selector of a hypothetical job", ""},
				{"max_runtime_seconds", "maximum runtime of the hypothetical job", uint64(0)},
				{"count", "number of devices that the hypothetical job needs on each host (default 1)", 0},
				{"hosts", "number of hosts that the job needs (default 1)", 0},
				{"no_gpu", "the job runs in a CPU slot without a GPU; the selector is then optional", false},
				{"vram_bytes", "the most GPU memory that the job needs on each device; a job with one device can then get a part of a GPU, and the selector is optional", uint64(0)},
				{"memory_bytes", "host memory that the job requires", uint64(0)},
				{"cpus", "number of CPUs that the job requires", 0},
				{"submitter", "the job's submitter, for the quota and the hard limit; tokens with a name ignore it", ""},
				{"priority", "the job's priority, -10 to 10 (default 0)", 0},
				{"after", "jobs and arrays that must succeed before the job starts, separated by commas", ""},
				{"after_any", "jobs and arrays that must end before the job starts, separated by commas", ""},
				{"preemptible", "the job is preemptible and uses only idle devices", false},
				{"secrets", "the job has secrets, so it needs a host that masks them", false},
				{"setup", "the job has setup commands, so it needs a host that builds environments", false},
				{"job", "ID of a queued job, instead of a selector", ""},
			}, slices.Concat(adviceParams, staleParams)...),
			response: wire.Explain{},
			codes:    []command.Code{command.BadSelector, wire.CodeNotFound, wire.CodeAmbiguous, wire.CodeNotQueued, command.FeatureRefused},
		}, {
			pattern: "GET /v1/state", role: model.RoleViewer, show: (*view).state, contacts: true, changes: stateInterest,
			summary: "Show all devices, the active jobs and the queue in order.",
			query:   waitParams, response: wire.State{},
		}, {
			pattern: "GET /v1/ps", role: model.RoleViewer, show: (*view).ps, changes: stateInterest,
			summary: "List the active jobs, newest first, and then the queue in order, as rows for a table. Filters do not affect queue positions.",
			query:   slices.Concat(psParams, waitParams), response: wire.JobRows{},
		}, {
			pattern: "GET /v1/queue", role: model.RoleViewer, show: (*view).queue, changes: stateInterest,
			summary: "List the next queued jobs in scheduling order, why they wait, and when they are expected to start.",
			query: append([]parameter{
				{"limit", "maximum number of jobs, 1 to 200 (default 20)", 0},
				{"by_array", "list the arrays that have not ended, up to the limit, in place of their members", false},
			}, waitParams...),
			response: wire.Queue{},
		}, {
			pattern: "GET /v1/timeline", role: model.RoleViewer, show: (*view).timeline,
			summary: "Show each device's past, current and expected activity: jobs, holds, and times out of service.",
			query: append([]parameter{
				{"back", "how far to look back, such as 12h (the default) or 7d (the maximum)", ""},
				{"of", "only this device, or the devices of this host", ""},
				{"ahead", "how far to look ahead, such as 4h (the default) or 2d (the maximum)", ""},
			}, staleParams...),
			response: wire.Timeline{},
		}, {
			pattern: "GET /v1/whoami", role: model.RoleViewer, read: s.whoami, local: true, callers: true, class: exempt,
			summary: "Show the role of the token.", response: wire.Whoami{},
		}, {
			pattern: "POST /v1/join", write: change(s.join),
			summary: "Exchange a join code for a token. The code is sent like a token. Repeating the exchange with the same hash has the same result.",
			request: wire.JoinRequest{}, response: wire.Joined{}, codes: []command.Code{command.InvalidJoinCode, command.LimitExceeded},
		}, {
			pattern: "GET /v1/tokens", role: model.RoleAdmin, show: (*view).listTokens,
			summary: "List the tokens and join codes, without their secrets.", query: staleParams, response: []wire.Token{},
		}, {
			pattern: "POST /v1/tokens", role: model.RoleAdmin, write: change(s.createToken),
			summary: "Create a token or a join code. The client generates the secret and sends only its hash.",
			request: wire.TokenRequest{}, status: http.StatusCreated, response: wire.TokenCreated{}, codes: []command.Code{command.NameRevoked, command.LimitExceeded, command.FeatureRefused},
		}, {
			pattern: "DELETE /v1/tokens/{id}", role: model.RoleAdmin, write: s.revokeToken,
			summary: "Revoke a token or a join code by its ID, or all with a name. Their requests and sessions end within 5 seconds.",
			codes:   []command.Code{wire.CodeNotFound},
		}, {
			pattern: "GET /v1/settings", role: model.RoleViewer, show: (*view).showSettings, class: quick,
			summary: "Show the replicated settings.", query: staleParams, response: wire.Settings{},
		}, {
			pattern: "PATCH /v1/settings", role: model.RoleAdmin, write: change(s.setSettings),
			summary: "Atomically change the settings in the body.",
			request: map[string]int64{}, response: wire.Settings{},
			codes: []command.Code{command.UnknownSetting, command.SettingRefused},
		}, {
			pattern: "GET /v1/quotas", role: model.RoleViewer, show: (*view).listQuotas,
			summary: "List the soft quotas and hard limits, and the devices that each user has now.", query: staleParams, response: []wire.Quota{},
		}, {
			pattern: "POST /v1/quotas", role: model.RoleAdmin, write: change(s.setQuota),
			summary: "Set or remove the soft quota or the hard limit of a user. The other value is unchanged. If only user is given, remove the soft quota.",
			request: wire.QuotaChange{}, codes: []command.Code{command.LimitExceeded, wire.CodeNotFound, command.FeatureRefused},
		}, {
			pattern: "GET /v1/usage", role: model.RoleViewer, show: (*view).usage,
			summary: "Show how much device time each user, group or host has used, how long jobs have waited in the queue, and how many were lost.",
			query: append([]parameter{
				{"by", "user (the default), group or host", ""},
				{"since", "a time in RFC 3339, or a duration, such as 7d (default 30d); the report begins with that day in UTC", ""},
				{"until", "a time or a duration, as for since, whose default is then 30 days earlier; the report has the days that begin before it", ""},
				{"daily", "include the device time of each day", false},
			}, staleParams...),
			response: wire.Usage{},
		}, {
			pattern: "GET /v1/members", role: model.RoleViewer, show: (*view).members, class: quick,
			summary: "Show the feature level of the cluster and the version of each controller.",
			query:   staleParams, response: wire.Members{},
		}, {
			pattern: "DELETE /v1/members/{id}", role: model.RoleAdmin, write: s.removeMember,
			summary:  "Remove a controller from the cluster, unless the cluster would lose quorum or job logs.",
			response: wire.MemberRemoved{}, codes: []command.Code{wire.CodeNotFound, wire.CodeQuorumLost, wire.CodeLogsNotCopied},
		}, {
			pattern: "POST /v1/members/{id}/lead", role: model.RoleAdmin, write: s.lead, unlogged: true,
			summary:  "Transfer leadership to a controller. Repeated requests have no further effect.",
			response: wire.Leadership{}, codes: []command.Code{wire.CodeCannotLead},
		},
	}
}

// ttyCodes are the error codes of the tty routes.
var ttyCodes = []command.Code{wire.CodeNotFound, wire.CodeAmbiguous, wire.CodeNotAttachable, wire.CodeNotReady}

// edgeRoutes lists the routes that each controller serves without forwarding.
func (s *server) edgeRoutes() []route {
	routes := []route{
		{
			pattern: "GET /v1/status", role: model.RoleViewer, read: admitted(peerRequestBytes, s.status), local: true, class: quick,
			summary: "Show whether the cluster is healthy, what needs an operator, and whether devices are free. Every controller responds, even without a leader.",
			query:   staleParams, response: wire.Status{}, codes: []command.Code{wire.CodeNotInCluster, wire.CodeHalted},
		}, {
			pattern: "GET /v1/jobs/{id}/tty/out", role: model.RoleViewer, read: within(s.readers, s.ttyOut), class: exempt,
			summary: "Read the stdout of your job with a terminal or a pipe as plain bytes, from the beginning. The attach route includes stderr and can resume.",
			query:   staleParams, response: contentType("application/octet-stream"), codes: append([]command.Code{command.NotJobOwner}, ttyCodes...),
		}, {
			pattern: "POST /v1/jobs/{id}/tty/in", role: model.RoleClient, read: within(s.readers, s.ttyIn),
			summary: "Write to your job with a terminal (lines of JSON: d with base64 in b, r with rows and cols) or with a stdin (plain bytes) while the body is sent, " +
				"and replace the current writer. The attach route can resume.",
			query: staleParams, response: contentType("application/octet-stream"), codes: append([]command.Code{command.NotJobOwner}, ttyCodes...),
		}, {
			pattern: "GET " + pathEvents, role: model.RoleViewer, read: within(s.readers, s.streamEvents), class: quick,
			summary: "Follow events as server-sent events whose data is an Event. After a reconnect to any controller, readers continue with the last ID; " +
				"a message of type reset reports that events are missing.",
			query: []parameter{
				{"kinds", "comma-separated list of jobs, devices and cluster (default jobs,devices)", ""},
				{"last_event_id", "the same as the header Last-Event-ID: continue after this event or Rc-Index", ""},
				{"token", "replaces the Authorization header; only if the controller runs with --events-token-in-url", ""},
			},
			response: contentType("text/event-stream"),
		}, {
			pattern: "GET /v1/leader", role: model.RoleViewer, read: s.leader, local: true, class: exempt,
			summary: "Show the leader that this controller knows, or wait for a new one. The leader also lists the controllers that do not respond to it.",
			query: []parameter{
				{"term", "wait for a leader of a later term, for about 30 s", uint64(0)},
				{"silent", "with term: the list of the last response, separated by commas; the leader also responds when its list differs", ""},
			},
			response: wire.Leader{}, codes: []command.Code{wire.CodeBadRequest, wire.CodeOverloaded},
		}, {
			pattern: "GET /v1/raft/status", role: model.RoleViewer, read: s.raftStatus, local: true, class: quick,
			summary: "Show the cluster as this controller sees it, even without a leader.", response: wire.RaftStatus{},
		}, {
			pattern: "GET /v1/raft/peers", role: model.RoleViewer, read: admitted(peerRequestBytes, s.raftPeers), local: true, class: quick,
			summary: "List the controllers and whether this controller can reach them.", response: wire.RaftPeers{}, codes: []command.Code{wire.CodeNotInCluster},
		}, {
			pattern: "GET /v1/members/{id}/removal", role: model.RoleAdmin, read: admitted(peerRequestBytes, s.previewRemoval), local: true, class: quick,
			summary:  "Show what the removal of a controller would mean for racks, redundancy and the files of jobs. It changes nothing.",
			response: wire.RemovalPreview{}, codes: []command.Code{wire.CodeNotFound, wire.CodeQuorumLost, wire.CodeLogsNotCopied, wire.CodeNoLeader, wire.CodeNotInCluster, wire.CodeHalted},
		}, {
			pattern: "GET /v1/raft/log", role: model.RoleViewer, read: inSlot(s.raftLog), local: true,
			summary: "Show this controller's Raft log entries and what they changed, without secrets. With a filter, each response searches a part of the log. gaps lists the missing entries.",
			query: []parameter{
				{"since", "index of the first entry (0: the last entries); or only entries after a time in RFC 3339, or within a duration, such as 2h or 7d", ""},
				{"n", "without a filter: maximum number of entries, 1 to 1000 (default 20)", 0},
				{"index", "next_index of the previous page", uint64(0)},
				{"job", "only commands about this job (complete ID)", ""},
				{"device", "only commands about this device", ""},
				{"host", "only commands about this host, its devices and their jobs", ""},
				{"kind", "only commands of this kind, such as job.kill or job, or those of an operation: enqueue, schedule, allocate, sweep, auto-recover", ""},
				{"routine", "false: omit routine commands, such as reports of labels", true},
				{"transfers", "false: omit file copies and connections (unless they fail), job.prune and uptime records; they do not count for n", true},
				{"labels", "false: omit routine label updates; they do not count for n", true},
				{"newest", "search a part of the log backwards for the last n commands before index that the filters select", false},
			},
			response: wire.RaftLog{}, codes: []command.Code{wire.CodeBadRequest, wire.CodeNotInCluster},
		}, {
			pattern: "GET /v1/why/{id}", role: model.RoleViewer, read: s.why,
			summary:  "Show the Raft log entries that led to the current state of a job or a device, in sentences.",
			query:    append([]parameter{{"n", "maximum number of steps, 1 to 100 (default 20): the last ones", 0}}, staleParams...),
			response: wire.Why{}, codes: []command.Code{wire.CodeNotFound, wire.CodeAmbiguous},
		}, {
			pattern: "GET /v1/audit", role: model.RoleAdmin, read: inSlot(s.audit), local: true,
			summary: "List the changes that clients requested and the decisions about them, oldest first, from this controller's Raft log.",
			query: []parameter{
				{"index", "next_index of the previous page", uint64(0)},
				{"since", "only changes after this time, in RFC 3339, or within this duration, such as 2h or 7d", ""},
				{"who", "only changes made by the client with this name", ""},
			},
			response: wire.Audit{}, codes: []command.Code{wire.CodeBadRequest, wire.CodeNotInCluster},
		}, {
			pattern: "GET /v1/debug/profile", role: model.RoleAdmin, read: s.profile, local: true, class: exempt,
			summary: "Show the goroutines of this controller as text, or a profile for go tool pprof. Neither includes memory contents.",
			query: []parameter{
				{"kind", "goroutines (the default), heap or cpu", ""},
				{"seconds", "length of a cpu profile, 1 to 60 (default 5)", 0},
			},
			response: contentType("application/octet-stream"), codes: []command.Code{wire.CodeBadRequest},
		}, {
			pattern: "GET /v1/ca", plain: func(w http.ResponseWriter, _ *http.Request) {
				_ = s.send(w, reply{status: http.StatusOK, body: s.backend.CA()})
			},
			summary: "Show the certificate authority of the cluster. Check the pin before you trust it.", response: wire.CA{},
		}, {
			pattern: "GET /healthz", plain: s.healthz,
			summary: "Report that the process is running.", response: contentType("text/plain; charset=utf-8"),
		}, {
			pattern: "GET /readyz", plain: s.readyz,
			summary:  "Report whether this controller can serve requests, and if not, why.",
			response: wire.Ready{}, codes: []command.Code{wire.CodeNotReady, wire.CodeNoLeader, wire.CodeNotInCluster, wire.CodeHalted},
		}, {
			pattern: "GET /metrics", role: model.RoleViewer, read: admitted(scrapeBytes, s.metrics), local: true, class: quick,
			summary: "Show the metrics of this controller, for Prometheus.", response: contentType("text/plain; version=0.0.4; charset=utf-8"),
		}, {
			pattern: "GET /openapi.json", plain: s.openapi,
			summary: "Show this document.", response: contentType("application/json"),
		},
	}
	for i := range routes {
		routes[i].edge = true
	}
	return routes
}

// enqueueCodes are the codes with which the lease table rejects a job.
func enqueueCodes(more command.Code) []command.Code {
	return []command.Code{more, command.BadSelector, command.PriorityOutOfRange, command.UnknownDevice, command.NoMatchingDevice,
		command.RuntimeAboveLimit, command.EnvTooLarge, command.QueueFull, command.TooManySelectors, command.HostOfGroup, command.AboveMax,
		command.NotFound, command.NotJobOwner, command.HoldEnded, command.HoldWaiting, command.HoldFull,
		command.HostSilent, command.NoHost, command.CopiesFull, command.NoResults, command.SourceGone, command.LimitExceeded, command.FeatureRefused,
		wire.CodeBundleMissing, wire.CodeBundleUnsupported, wire.CodeNotReady, wire.CodeDiskFull}
}

// ownedCodes are the error codes of routes that change a job, plus more.
func ownedCodes(more ...command.Code) []command.Code {
	return append(more, wire.CodeNotFound, command.NotJobOwner)
}

// register adds the routes to the mux. The internal handler gets only those that followers forward.
func (s *server) register() {
	routes := s.routes()
	if s.internal {
		routes = append(routes, route{pattern: "POST " + pathTokenUse, role: model.RoleController, write: change(s.recordUse), request: tokenUse{}, large: true})
	}
	for _, r := range routes {
		if r.edge && s.internal {
			continue
		}
		h := r.plain
		switch {
		case r.anonymous && !s.internal:
			h = s.handleAnonymous(s.write(r))
		// This route is forwarded to the leader like a write, but only reads data from a host.
		case r.write != nil && r.class == quick:
			h = s.handle(r.role, s.limitReads(r, admitted(hostRequestBytes, s.write(r))))
		case r.write != nil:
			h = s.handle(r.role, s.limitReads(r, s.write(r)))
		case r.show != nil:
			h = s.handle(r.role, s.limitReads(r, s.show(r)))
		case r.hosts:
			h = s.handle(r.role, s.limitReads(r, r.read), model.RoleAgent)
		case r.callers:
			h = s.handle(r.role, s.limitReads(r, r.read), model.RoleCaller)
		case r.read != nil:
			h = s.handle(r.role, s.limitReads(r, r.read))
		}
		s.mux.HandleFunc(r.pattern, h)
	}
}
