package wire

import (
	"slices"
	"time"

	"rcd/model"
)

// RaftStatus is the response to GET /v1/raft/status: the state of one controller.
type RaftStatus struct {
	Node       string   `json:"node"`
	ClusterID  string   `json:"cluster_id"`
	Generation uint64   `json:"generation"`
	State      string   `json:"state"` // forming | follower | candidate | leader | shutdown | halted
	Term       uint64   `json:"term"`
	Leader     string   `json:"leader"` // "" if unknown
	LeaderAddr string   `json:"leader_address"`
	Voters     []string `json:"voters"` // IDs of the controllers with a vote
	// NonVoters are the controllers that have joined and have no vote yet.
	NonVoters    []NonVoter `json:"non_voters,omitempty"`
	LastLog      uint64     `json:"last_log_index"`
	Commit       uint64     `json:"commit_index"`
	Applied      uint64     `json:"applied_index"`
	FSMIndex     uint64     `json:"fsm_index"`
	Epoch        uint64     `json:"epoch"` // last epoch begun
	LastSnapshot uint64     `json:"last_snapshot_index"`
	Digest       string     `json:"digest"` // of the lease table at FSMIndex
	Now          time.Time  `json:"now"`
	UptimeMS     int64      `json:"uptime_ms"`
	// HoldoffMS is the remaining time of the holdoff; 0 on followers.
	HoldoffMS int64          `json:"holdoff_ms"`
	Waiting   string         `json:"waiting,omitempty"` // what a forming cluster waits for
	Halted    string         `json:"halted,omitempty"`
	Agents    int            `json:"agents"`
	Attached  int            `json:"agents_attached"`  // to this controller
	Counts    map[string]int `json:"counts"`           // rows: jobs by state, devices by state, leases
	Alarms    []Alarm        `json:"alarms,omitempty"` // conditions that need an operator
	// OutputCopies is the state of the local output copies; omitted if they are disabled.
	OutputCopies *OutputCopies `json:"output_copies,omitempty"`
	PlainHTTP    string        `json:"plain_http,omitempty"` // the address of --plain-http
	// Replaying is set if this controller or the leader is replaying its Raft log. RaftPeer.Replay
	// contains the progress.
	Replaying bool `json:"replaying,omitempty"`
}

// NonVoter is a controller that has joined the cluster and has no vote yet.
type NonVoter struct {
	ID      string `json:"id"`
	Waiting string `json:"waiting,omitempty"` // what it waits for, as last reported by the leader
}

// OutputCopies is the state of the output copies of one controller.
type OutputCopies struct {
	Bytes    int64  `json:"bytes"`                  // total size
	Limit    int64  `json:"limit_bytes"`            // maximum total size
	Jobs     int    `json:"jobs"`                   // jobs with a copy
	Complete int    `json:"jobs_complete"`          // jobs with a complete copy
	Waiting  int    `json:"jobs_waiting,omitempty"` // ended jobs whose copies wait or are in progress
	Stopped  string `json:"stopped,omitempty"`      // why nothing is copied at the moment
}

// Alarm is a condition that needs an operator.
type Alarm struct {
	Code    string    `json:"code"`
	Since   time.Time `json:"since"`
	Message string    `json:"message"` // the condition and the next step
	// Host is set if the alarm concerns exactly one host. Not every kind of alarm sets it.
	Host string `json:"host,omitempty"`
	// Command, if set, shows more about the alarm.
	Command string `json:"command,omitempty"`
	// Headline, Subject and Hosts are as in Problem.
	Headline string         `json:"title,omitempty"`
	Subject  string         `json:"subject,omitempty"`
	Hosts    model.HostList `json:"hosts,omitempty"`
	// PartOf is as in Problem.
	PartOf string `json:"part_of,omitempty"`
}

// The codes of alarms.
const (
	AlarmWriteOffWithheld = "write_off_withheld"  // too many hosts are silent at once
	AlarmNoMajority       = "no_digest_majority"  // the lease tables differ without a majority
	AlarmMemberBehind     = "member_behind"       // a controller does not support the feature level of the cluster
	AlarmWebhooks         = "webhooks_waiting"    // the webhook receiver accepts nothing
	AlarmWebhookDropped   = "webhook_dropped"     // the webhook receiver has rejected some webhooks for good
	AlarmClocks           = "clocks_differ"       // the clocks of the controllers differ by more than 2 s
	AlarmHostClocks       = "host_clocks_differ"  // the clock of a host differs from those of the controllers by more than 2 s
	AlarmHostDisk         = "host_disk_low"       // a disk that jobs write to is full
	AlarmDiskSpace        = "disk_space_low"      // a disk that jobs write to is nearly full; a minor problem
	AlarmDuplicateHost    = "duplicate_host"      // two running agents use the same host name
	AlarmHostRefused      = "host_refused"        // the token of a host was lost with a lease table
	AlarmOutputCopies     = "output_not_copied"   // a controller has no space for output copies
	AlarmDisk             = "disk_failed"         // a controller cannot write to its disk
	AlarmDiskFull         = "disk_full"           // a controller refuses new jobs, and works from the room in its log
	AlarmDiskSlow         = "disk_slow"           // a controller's slow disk delays changes
	AlarmGaveUp           = "leadership_given_up" // a leader could not do its work
	AlarmSnapshot         = "snapshot_unreadable" // the leader cannot read the snapshot that a follower needs
	AlarmBackup           = "backup_failed"       // a controller cannot write scheduled backups
	AlarmBundlesAtRisk    = "bundles_at_risk"     // needed bundles are on fewer than a majority of the voters
	AlarmBundlesNotStored = "bundles_not_stored"  // a controller has no space for a needed bundle
)

// RaftPeer is a member as seen by the controller that responds.
type RaftPeer struct {
	ID        string `json:"id"`
	Leader    bool   `json:"leader"`
	Voter     bool   `json:"voter"`
	Address   string `json:"address"` // --listen
	HTTP      string `json:"http"`    // "" if unknown
	Self      bool   `json:"self"`
	Reachable bool   `json:"reachable"`
	LastLog   uint64 `json:"last_log_index"` // as reported by the member; 0 if it is not reachable
	Applied   uint64 `json:"applied_index"`
	Term      uint64 `json:"term"`
	Build     string `json:"build"`            // its version, as last reported; "" if unknown
	Halted    string `json:"halted,omitempty"` // why it has stopped permanently
	Rack      string `json:"rack,omitempty"`   // as last reported; omitted if it has none
	// TieBreaker: it has lead: false, as last reported.
	TieBreaker bool `json:"tie_breaker,omitempty"`
	// OtherCluster: it is not reachable, and a controller of another cluster responds at its address.
	OtherCluster bool `json:"other_cluster,omitempty"`
	// TooOld is set if the responding controller refuses this member because its version is too old.
	TooOld bool `json:"too_old,omitempty"`
	// Unreachable are the IDs of the voters that this member cannot reach now.
	Unreachable []string `json:"unreachable,omitempty"`
	// Through is the controller that has reached this member, if the one that responds cannot.
	Through string `json:"through,omitempty"`
	// HeldLevel is the feature level at which its max_feature_level holds the cluster; 0 if it does not.
	HeldLevel uint32 `json:"held_feature_level,omitempty"`
	// Alarms are the conditions that this member reports.
	Alarms []Alarm `json:"alarms,omitempty"`
	// Slow is set if the member is unreachable, but probably only because either the member or the
	// responding controller is too slow.
	Slow bool `json:"slow,omitempty"`
	// Replay is set only while the member is replaying its Raft log, and Overload only while it is
	// overloaded.
	Replay   *Replay   `json:"replay,omitempty"`
	Overload *Overload `json:"overload,omitempty"`
	// Elections is how many timeout-triggered elections the member has seen in the last 10 minutes.
	Elections int `json:"recent_elections,omitempty"`
	// FailedElections is how many consecutive elections the member has seen end without a stable
	// leader.
	FailedElections int `json:"failed_elections,omitempty"`
	// LogWriteMS is how long its latest write to the Raft log took.
	LogWriteMS int64 `json:"log_write_ms,omitempty"`
	// RaftMultiplier is its --raft-multiplier.
	RaftMultiplier float64 `json:"raft_multiplier,omitempty"`
	// CompleteLogs is how many complete job logs it stores. CopyingLogs is set while it has yet to
	// copy logs of finished jobs.
	CompleteLogs int  `json:"complete_logs,omitempty"`
	CopyingLogs  bool `json:"copying_logs,omitempty"`
}

// DiskFailed reports whether the member cannot use its disk.
func (p RaftPeer) DiskFailed() bool {
	return slices.ContainsFunc(p.Alarms, func(a Alarm) bool { return a.Code == AlarmDisk })
}

// Working reports whether the member is reachable, has not halted, and can use its disk.
func (p RaftPeer) Working() bool { return p.Reachable && p.Halted == "" && !p.DiskFailed() }

// State returns the state of the member in one word: up, halted, disk_failed, too_old,
// other_cluster or unreachable.
func (p RaftPeer) State() string {
	switch {
	case p.Halted != "":
		return "halted"
	case p.DiskFailed():
		return AlarmDisk
	case p.Self, p.Reachable:
		return PeerUp
	case p.TooOld:
		return "too_old"
	case p.OtherCluster:
		return "other_cluster"
	}
	return "unreachable"
}

// PeerUp is the RaftPeer.State of a member that works.
const PeerUp = "up"

// RaftPeers is the response to GET /v1/raft/peers.
type RaftPeers struct {
	Peers []RaftPeer `json:"peers"`
}

// MemberRemoved is the response to DELETE /v1/members/{id}.
type MemberRemoved struct {
	Removed string `json:"removed"`
	Quorum  Quorum `json:"quorum"` // of the remaining controllers
	// Warning names the jobs whose files are on fewer than a majority of them, with the next step. It can
	// have several lines.
	Warning string `json:"warning,omitempty"`
}

// Leadership is the response to POST /v1/members/{id}/lead.
type Leadership struct {
	Leader string `json:"leader"`
	// TieBreaker: it has lead: false, and will hand over.
	TieBreaker bool `json:"tie_breaker,omitempty"`
}

// Quorum is the number of voters, how many of them are reachable, and how many must be.
type Quorum struct {
	Voters    int `json:"voters"`
	Reachable int `json:"reachable"`
	Needed    int `json:"needed"`
	// LostToLinks is how many fewer failures the cluster survives, because links between reachable voters have failed.
	LostToLinks int `json:"lost_to_links,omitempty"`
}

// QuorumOf returns the quorum of the voters among the peers, except the one with the ID without. A controller that has
// halted, cannot use its disk or lacks a snapshot does not count as reachable.
func QuorumOf(peers []RaftPeer, without string) (q Quorum) {
	var working []RaftPeer
	for _, p := range peers {
		if !p.Voter || p.ID == without {
			continue
		}
		q.Voters++
		if p.canVote(peers) {
			working = append(working, p)
		}
	}
	q.Reachable, q.Needed = len(working), q.Voters/2+1
	if q.Kept() && FailedLinks(working) != nil {
		q.LostToLinks = q.Spare() - spareOf(working, q.Needed)
	}
	return q
}

// LacksSnapshot reports whether the log of p ends before the applied entries of a leader among the peers
// that cannot read its snapshot. Such a controller does not catch up, and cannot confirm new entries.
func (p RaftPeer) LacksSnapshot(peers []RaftPeer) bool {
	const underway = 100 // entries that any follower may lack for a moment
	return slices.ContainsFunc(peers, func(leader RaftPeer) bool {
		return p.LastLog+underway < leader.Applied && slices.ContainsFunc(leader.Alarms, func(a Alarm) bool { return a.Code == AlarmSnapshot })
	})
}

// Kept reports whether a majority of the voters is reachable and connected.
func (q Quorum) Kept() bool { return q.Voters > 0 && q.Spare() >= 0 }

// Spare returns how many voters may fail, whichever they are. It is negative without a majority.
func (q Quorum) Spare() int { return q.Reachable - q.Needed - q.LostToLinks }

// RaftEntry is an entry of the log without secrets.
type RaftEntry struct {
	Index     uint64 `json:"index"`
	Term      uint64 `json:"term"`
	Time      string `json:"time"`     // RFC 3339 with milliseconds, UTC; "" if not recorded
	Kind      string `json:"kind"`     // "job.enqueue", "noop", "configuration", …
	Summary   string `json:"summary"`  // one line
	Position  int    `json:"position"` // of the command in its entry, from 0
	Committed bool   `json:"committed"`
	// Decision is one of those of Change; omitted if it is not known.
	Decision string `json:"decision,omitempty"`
	// Effects are the changes by the command, each in words. Those of the last command of an entry
	// include the jobs that the scheduler placed after it.
	Effects []string `json:"effects,omitempty"`
	// Ends has the results of the jobs whose ends are among Effects. Versions up to 0.6.0 record none.
	Ends []LoggedEnd `json:"ends,omitempty"`
	// Text is the command and its main effects in one line, for people.
	Text string `json:"text,omitempty"`
	// Headline is the beginning of Text, without free text such as reasons, notes and names of jobs.
	// EffectHeadlines has the same for each of Effects. Versions up to 0.6.0 record none.
	Headline        string   `json:"headline,omitempty"`
	EffectHeadlines []string `json:"effect_headlines,omitempty"`
	// Routine: hosts or controllers send such commands all the time, and this one has changed no job, device or host.
	// The steps of a copy of files or of a connection are routine too, except for a failure.
	Routine bool `json:"routine,omitempty"`
	// Repeat is set if the cluster had already processed this request or report, so the job did not
	// start or finish again. Agents repeat their reports after they reconnect.
	Repeat bool `json:"repeat,omitempty"`
}

// LoggedEnd is how a job has ended, or an attempt after which it returned to the queue. It has no free text.
type LoggedEnd struct {
	JobID    string `json:"job_id"`
	Effect   int    `json:"effect"`              // position in RaftEntry.Effects, from 0
	State    string `json:"state"`               // succeeded, failed, killed or lost
	Code     string `json:"code"`                // the cause, such as exited or time_limit
	ExitCode *int32 `json:"exit_code,omitempty"` // omitted if it is not known
	Signal   string `json:"signal,omitempty"`    // such as SIGSEGV
}

// RaftLog is the response to GET /v1/raft/log, oldest entry first.
type RaftLog struct {
	Node   string `json:"node"`
	Commit uint64 `json:"commit_index"`
	First  uint64 `json:"first_index"` // oldest entry of this controller
	Last   uint64 `json:"last_index"`
	// EffectsFrom is the first index from which on effects are known, except in Gaps.
	EffectsFrom uint64 `json:"effects_from_index"`
	// More: a list with filters continues at Next. Otherwise Next is the position of later entries.
	More    bool        `json:"more"`
	Next    uint64      `json:"next_index"`
	Entries []RaftEntry `json:"entries"`
	// Omitted is the number of commands that transfers=false has removed from this page.
	Omitted int `json:"omitted,omitempty"`
	// Gaps are the missing entries in the part of the log that this page covers, oldest first.
	Gaps []LogGap `json:"gaps,omitempty"`
}

// Why is the response to GET /v1/why/{id}: how a job or a device came into its state.
type Why struct {
	ID    string `json:"id"`
	State string `json:"state"` // a sentence
	Node  string `json:"node"`
	// Complete: no earlier step is missing, apart from repeated saves. Otherwise the controller knows only those after From.
	Complete bool       `json:"complete"`
	From     *time.Time `json:"from,omitempty"`
	Steps    []WhyStep  `json:"steps"` // oldest first
	// Gaps are the missing entries that may contain further steps, oldest first.
	Gaps []LogGap `json:"gaps,omitempty"`
}

// WhyStep is what one entry of the log changed about a job or a device.
type WhyStep struct {
	Index uint64    `json:"index,omitempty"` // omitted: only the lease table still contains the step
	Time  time.Time `json:"time"`            // cluster time
	Text  string    `json:"text"`            // a sentence, with the name of the person who requested the change
}

// Audit is a page of the response to GET /v1/audit.
type Audit struct {
	Node  string `json:"node"`
	From  string `json:"from"`        // time of the oldest entry in the log of this controller, in RFC 3339
	First uint64 `json:"first_index"` // index of that entry
	// More: the list continues at Next. Otherwise Next is the position of later changes.
	More    bool     `json:"more"`
	Next    uint64   `json:"next_index"`
	Changes []Change `json:"changes"` // oldest first
	// Gaps are the missing entries in the part of the log that this page covers, oldest first.
	Gaps []LogGap `json:"gaps,omitempty"`
}

// Change is a command in the log that a client requested.
type Change struct {
	Index    uint64 `json:"index"`
	Position int    `json:"position"` // of the command in its entry, from 0
	Time     string `json:"time"`     // RFC 3339 with milliseconds, UTC
	// Who is the name of the token. If Claimed is true, Who is unverified: it is either the
	// submitter named in a request that used a token from RC_TOKENS, or the USER@HOST who ran rcd
	// agent drain.
	Who       string `json:"who"`
	Claimed   bool   `json:"claimed"`
	Role      string `json:"role"`
	Address   string `json:"address"` // IP address from which the request came; "" if unknown
	RequestID string `json:"request_id"`
	Action    string `json:"action"`   // "job.kill", …
	Target    string `json:"target"`   // "j-7", …
	Decision  string `json:"decision"` // one of the following, or the code of a rejection
	// Text describes the request for people, as in "drain host box: new fans". It is omitted for
	// requests that version 0.8.0 or earlier has recorded.
	Text string `json:"text,omitempty"`
	// JobKind is what a job.enqueue has requested: job, hold or copy.
	JobKind string `json:"job_kind,omitempty"`
	// ByJob is the job that has sent the request with its token. Who is then its owner, and Role is job.
	ByJob string `json:"by_job,omitempty"`
	// Transfer: the request has only begun or ended a copy of files, or a connection of rc ssh or rc forward.
	Transfer bool `json:"transfer,omitempty"`
}

// Decisions about changes. A controller knows them from the snapshot on that it started from.
const (
	DecisionAccepted = "accepted"
	DecisionRepeated = "repeated" // the request was accepted earlier; nothing was changed
	// DecisionRequestAccepted: the request was accepted, with this command or with another one that
	// has the same request ID.
	DecisionRequestAccepted = "request_accepted"
	DecisionUnknown         = "unknown"
)
