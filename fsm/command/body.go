package command

import (
	"slices"

	"rcd/model"
)

// EpochBegin is the first command of a term. Commands before it are rejected, and so are commands
// of older terms after it.
type EpochBegin struct {
	Node string `cbor:"1,keyasint"` // ID of the leader
	// MedianMS is the median of the wall clocks (Unix milliseconds) that a majority of controllers
	// reported in the last minute, 0 if there is none.
	MedianMS int64 `cbor:"2,keyasint"`
	// WallMS is the proposer's own wall clock, used when no median is known.
	WallMS int64 `cbor:"3,keyasint"`
	// Webhooks: the leader sends webhooks.
	Webhooks bool `cbor:"4,keyasint,omitempty"`
	// Generation is that of the leader's identity, 0 if it is the first. rcd recover raises it.
	Generation uint64 `cbor:"5,keyasint,omitempty"`
	// Failover is nil below LevelServed.
	Failover *Failover `cbor:"620,keyasint,omitempty"`
	// LedUntilMS is the last cluster time at which the proposer knows that there was a leader. The log may have been
	// idle long before. It is 0 if there is none, and below LevelClockSet.
	LedUntilMS int64 `cbor:"895,keyasint,omitempty"`
}

// ClockSet sets the cluster time, also back, if it differs by a minute. Otherwise it only advances uptime, like
// every entry.
type ClockSet struct {
	WallMS int64 `cbor:"1,keyasint"` // the clocks of a majority of the voters, in Unix milliseconds; 0: only uptime advances
}

// AgentRegister registers a new agent process (instance) and its host.
type AgentRegister struct {
	Host      string             `cbor:"1,keyasint"`
	MachineID string             `cbor:"2,keyasint"`
	BootID    string             `cbor:"3,keyasint"`
	Instance  string             `cbor:"4,keyasint"`
	Devices   []model.DeviceSpec `cbor:"5,keyasint"`
	// Jobs are the jobs that the agent still supervises, including ended jobs whose result has not
	// been acknowledged.
	Jobs  []model.JobRef `cbor:"6,keyasint"`
	Proof model.Proof    `cbor:"7,keyasint"`
	// RequireManualClear: only an operator returns devices of this host from quarantine.
	RequireManualClear bool `cbor:"8,keyasint"`
	// Protocol is the version of the agent protocol that the agent supports (wire.AgentProtocol).
	Protocol uint32 `cbor:"9,keyasint,omitempty"`
	// Faults are those of the devices that the host has found before it registered them.
	Faults []model.Fault `cbor:"10,keyasint,omitempty"`
	// Replaced are the names of devices whose hardware is now other devices. They are retired.
	Replaced []string `cbor:"11,keyasint,omitempty"`
	// Slots are the slots of the host; see model.SlotName.
	Slots []model.DeviceSpec `cbor:"12,keyasint,omitempty"`
	// OnlySlots: the agent has registered while the cluster could not store slots. The command adds them,
	// and changes nothing else.
	OnlySlots bool `cbor:"13,keyasint,omitempty"`
	// Parts are the parts of the host's divided GPUs, named by model.PartNames. They take the place
	// of those GPUs, which Devices lists whole for clusters below LevelParts.
	Parts []model.DeviceSpec `cbor:"1490,keyasint,omitempty"`
	// OnlyParts means that the agent registered below LevelParts. The command replaces its whole GPUs
	// with Parts, adds Faults to those, and changes nothing else. It can be combined with OnlySlots.
	OnlyParts bool `cbor:"1491,keyasint,omitempty"`
}

// JobEnqueue queues all jobs of the command, or none.
type JobEnqueue struct {
	Jobs []model.JobSpec `cbor:"1,keyasint"`
	// Each makes the only job the template of an array, see model.Template. The other fields require it.
	Each []model.Axis `cbor:"2,keyasint,omitempty"`
	// Only are the indexes of the combinations that get a job, ascending; empty: all.
	Only []uint32 `cbor:"3,keyasint,omitempty"`
	// AtOnce and MaxFails are as in model.Array.
	AtOnce   uint32 `cbor:"4,keyasint,omitempty"`
	MaxFails uint32 `cbor:"5,keyasint,omitempty"`
	// Repeats is the failed job that the only job repeats. If a hold keeps its devices and they fit, the job
	// takes them over.
	Repeats uint64 `cbor:"220,keyasint,omitempty"`
	// FromJob is the attempt that has sent the request with its token; nil: a user has.
	FromJob *model.JobRef `cbor:"225,keyasint,omitempty"`
	// Evicted are the IDs of the bundles with results of sources that the controllers no longer have.
	Evicted []string `cbor:"236,keyasint,omitempty"`
	// Resumes has model.JobSpec.Resume for each member of the array of Each; empty: none resumes a job.
	Resumes []uint64 `cbor:"237,keyasint,omitempty"`
	// Again becomes model.Job.Repeats of all jobs.
	Again *model.Repeat `cbor:"405,keyasint,omitempty"`
}

// HasTemplate reports whether the command has a field of an array with a template.
func (b *JobEnqueue) HasTemplate() bool {
	return len(b.Each) > 0 || len(b.Only) > 0 || b.AtOnce > 0 || b.MaxFails > 0 || len(b.Resumes) > 0
}

// JobStart reports that the host has started the process of a job.
type JobStart struct {
	model.JobRef
	Host     string `cbor:"3,keyasint"`
	Instance string `cbor:"4,keyasint"`
	// MasterAddress is the address of the host for other hosts, and MasterPort the port that the host
	// has chosen for the job. See model.Job.
	MasterAddress string `cbor:"5,keyasint,omitempty"`
	MasterPort    uint32 `cbor:"6,keyasint,omitempty"`
	// Directory is as in model.Job.
	Directory string `cbor:"7,keyasint,omitempty"`
	// UsedImage is as in model.Job.
	UsedImage *model.UsedImage `cbor:"163,keyasint,omitempty"`
	// TokenHash is model.Job.CredentialHash in hexadecimal digits.
	TokenHash string `cbor:"225,keyasint,omitempty"`
	// Prepared is as in model.Outcome.
	Prepared *model.Prepared `cbor:"234,keyasint,omitempty"`
}

// JobFinish reports the result of a job.
type JobFinish struct {
	model.Outcome
	Host     string `cbor:"3,keyasint"`
	Instance string `cbor:"4,keyasint"`
}

// JobKill kills or cancels a job.
type JobKill struct {
	Job uint64 `cbor:"1,keyasint"`
	By  string `cbor:"2,keyasint"` // who requests it
	// Admin: the caller may kill jobs of other users.
	Admin bool `cbor:"3,keyasint"`
	// Detached: the leader has no contact with the job's host.
	Detached bool `cbor:"4,keyasint"`
	// Identity is the scope of the caller's token.
	Identity string `cbor:"5,keyasint,omitempty"`
	// Array: Job is the number of an array, and the command is for all its members.
	Array bool `cbor:"6,keyasint,omitempty"`
	// Reason is for the owner of the job; see model.CheckKillReason.
	Reason string `cbor:"635,keyasint,omitempty"`
	// Interrupt sets model.Job.Interrupted, unless the job is already being killed.
	Interrupt bool `cbor:"980,keyasint,omitempty"`
}

// JobRequeue stops a job so that it returns to the queue. Its fields are as in JobKill.
type JobRequeue struct {
	Job      uint64 `cbor:"1,keyasint"`
	By       string `cbor:"2,keyasint"`
	Admin    bool   `cbor:"3,keyasint"`
	Identity string `cbor:"4,keyasint"`
	// FromJob is as in JobEnqueue.
	FromJob *model.JobRef `cbor:"225,keyasint,omitempty"`
}

// DeviceClear returns a device from quarantine because an operator has checked it.
type DeviceClear struct {
	Device string `cbor:"1,keyasint"`
}

// AgentSilence reports how long an agent has been silent.
type AgentSilence struct {
	Host     string `cbor:"1,keyasint"`
	Instance string `cbor:"2,keyasint"`
	// SilenceMS is the time since any controller received a message from the agent, at most the age
	// of the epoch.
	SilenceMS int64 `cbor:"3,keyasint"`
	// DetachedMS is the time without a session, 0 while there is one.
	DetachedMS int64 `cbor:"4,keyasint"`
}

// MissingLease reports how long an attached agent has not included a lease in its reports.
type MissingLease struct {
	Lease     uint64 `cbor:"1,keyasint"`
	MissingMS int64  `cbor:"2,keyasint"`
}

// AgentContact identifies an agent that was silent and is in contact again.
type AgentContact struct {
	Host     string `cbor:"1,keyasint"`
	Instance string `cbor:"2,keyasint"`
}

// Sweep reports silence and missing leases. The state machine checks every rule again.
type Sweep struct {
	Silent   []AgentSilence `cbor:"1,keyasint"`
	Missing  []MissingLease `cbor:"2,keyasint"`
	Contacts []AgentContact `cbor:"3,keyasint"`
	// Unordered are jobs placed in this epoch whose start order was never written to a session.
	// They return to their place in the queue when their device becomes unknown.
	Unordered []uint64 `cbor:"4,keyasint"`
	// EpochMS is the age of the epoch on the leader's monotonic clock.
	EpochMS int64 `cbor:"5,keyasint"`
	// Sessions are the holds whose client is silent, or in contact again. Feature level 2.
	Sessions []SessionSilence `cbor:"6,keyasint,omitempty"`
	// Idle contains jobs whose GPUs have been idle for long, are in use again, or are needed by others.
	Idle []model.IdleJob `cbor:"7,keyasint,omitempty"`
	// Services contains the jobs of services that have become ready, or whose devices are needed by others.
	Services []model.ServiceReport `cbor:"417,keyasint,omitempty"`
}

// SessionSilence reports how long the client of a hold has been silent, at most the age of the
// epoch. 0: the client is in contact again.
type SessionSilence struct {
	Job       uint64 `cbor:"1,keyasint"`
	SilenceMS int64  `cbor:"2,keyasint"`
}

// JobPrune deletes the oldest finished jobs and request IDs beyond the limits, at most Limit rows
// of each.
type JobPrune struct {
	Limit uint32 `cbor:"1,keyasint"`
}

// Setting is a new value of one replicated setting.
type Setting struct {
	Name  string `cbor:"1,keyasint"` // one of SettingNames
	Value int64  `cbor:"2,keyasint"` // milliseconds, counts, bytes, or 0/1
}

// ConfigSet changes all of these replicated settings, or none.
type ConfigSet struct {
	Settings []Setting `cbor:"1,keyasint"`
}

// QuotaSet sets or removes the soft quota of one user, the hard limit, or both.
type QuotaSet struct {
	User    string `cbor:"1,keyasint"` // or model.EveryUser
	Devices int64  `cbor:"2,keyasint"`
	Off     bool   `cbor:"3,keyasint"` // remove the soft quota
	// KeepDevices: the soft quota stays as it is, whatever Devices and Off are.
	KeepDevices bool `cbor:"710,keyasint,omitempty"`
	// SetMax sets the hard limit to Max, and MaxOff removes it. Without these, it stays as it is.
	SetMax bool  `cbor:"711,keyasint,omitempty"`
	Max    int64 `cbor:"712,keyasint,omitempty"`
	MaxOff bool  `cbor:"713,keyasint,omitempty"`
}

// LeaseRelease ends a lease early.
type LeaseRelease struct {
	Job   uint64 `cbor:"1,keyasint"`
	By    string `cbor:"2,keyasint"` // who requests it
	Admin bool   `cbor:"3,keyasint"` // the caller may release leases of other users
	// Detached: the leader has no contact with the job's host.
	Detached bool `cbor:"4,keyasint"`
	// Force ends the lease without the host, which must be out of contact. It requires Admin.
	Force bool `cbor:"5,keyasint"`
	// Identity is the scope of the caller's token.
	Identity string `cbor:"6,keyasint,omitempty"`
}

// LeaseExtend increases the maximum runtime of a job.
type LeaseExtend struct {
	Job         uint64 `cbor:"1,keyasint"`
	By          string `cbor:"2,keyasint"`
	Admin       bool   `cbor:"3,keyasint"`
	MaxRuntimeS int64  `cbor:"4,keyasint"`           // total, from the start of the job
	Identity    string `cbor:"5,keyasint,omitempty"` // scope of the caller's token
	// KeepLimit changes no limit. The command only restarts the measurement of idle GPUs, as every
	// extension does.
	KeepLimit bool `cbor:"6,keyasint,omitempty"`
}

// FilesReady reports that the files of a job are complete on its host, so that it can start.
type FilesReady struct {
	Job      uint64 `cbor:"1,keyasint"`
	By       string `cbor:"2,keyasint"`
	Identity string `cbor:"3,keyasint"` // scope of the caller's token
	Admin    bool   `cbor:"4,keyasint"`
}

// LabelsReplace replaces the labels that one source has set, for the devices in Sets.
type LabelsReplace struct {
	Host     string               `cbor:"1,keyasint"`
	Instance string               `cbor:"2,keyasint"`
	Source   model.Source         `cbor:"3,keyasint"`
	Sets     []model.DeviceLabels `cbor:"4,keyasint"`
}

// SheetPut replaces usage sheets of a host and its devices, all or none.
type SheetPut struct {
	Host     string            `cbor:"1,keyasint"`
	Instance string            `cbor:"2,keyasint"`
	Sheets   []model.SheetText `cbor:"3,keyasint"`
}

// DeviceFault puts a device in quarantine because of a fault.
type DeviceFault struct {
	Device string `cbor:"1,keyasint"` // ID
	// Instance is that of the reporting agent, "" if an operator reports the fault.
	Instance string `cbor:"2,keyasint"`
	Detail   string `cbor:"3,keyasint"` // for display, never parsed
	// VerifyFailed: a verify script found it.
	VerifyFailed bool `cbor:"4,keyasint,omitempty"`
	// Check is that of the host which answers the fault.
	Check model.Check `cbor:"5,keyasint,omitempty"`
	// Cause is as in model.Fault.
	Cause string `cbor:"970,keyasint,omitempty"`
}

// DeviceRetire removes a device, or a host with all its devices. Exactly one of the two is set.
type DeviceRetire struct {
	Device string `cbor:"1,keyasint"` // ID
	Host   string `cbor:"2,keyasint"`
}

// Recover reports again, after the registration, which jobs and processes a host has, so that its
// devices can leave quarantine.
type Recover struct {
	Host     string `cbor:"1,keyasint"`
	Instance string `cbor:"2,keyasint"`
	// Jobs are the jobs that the agent supervises, including ended jobs whose result has not been
	// acknowledged. The search for processes skipped their trees.
	Jobs  []model.JobRef `cbor:"3,keyasint"`
	Proof model.Proof    `cbor:"4,keyasint"`
	// RequireManualClear: only an operator returns devices of this host from quarantine.
	RequireManualClear bool `cbor:"5,keyasint"`
	// Passed are the checks that pass on the devices.
	Passed []model.PassedCheck `cbor:"6,keyasint,omitempty"`
}

// HostDrain stops new jobs on a host, or ends that.
type HostDrain struct {
	Host   string `cbor:"1,keyasint"`
	Off    bool   `cbor:"2,keyasint"` // end the drain
	By     string `cbor:"3,keyasint"` // for display
	Reason string `cbor:"4,keyasint"` // for display; "" keeps the reason of the current drain
	// DeadlineMS is how much longer the jobs on the host may run: 0 ends them now, nil keeps the
	// current deadline.
	DeadlineMS *int64 `cbor:"5,keyasint"`
	// Shutdown: the host is going down. This changes no drain that it has already.
	Shutdown bool `cbor:"6,keyasint,omitempty"`
	// Rack, unless it is "", replaces Host: the command is for all hosts of this rack.
	Rack string `cbor:"7,keyasint,omitempty"`
}

// FeatureRaise raises the feature level of the cluster. Every controller must support the new
// level.
type FeatureRaise struct {
	Level uint32 `cbor:"1,keyasint"`
	// Members are the IDs of all controllers in the Raft configuration of the proposer, voters or
	// not. Each must have a MemberPut on record. If the list is empty, only the recorded
	// controllers are checked.
	Members []string `cbor:"2,keyasint"`
}

// MemberPut records a controller and the highest feature level that it supports.
type MemberPut struct {
	ID          string `cbor:"1,keyasint"`
	Incarnation string `cbor:"2,keyasint"` // of its data directory
	Supports    uint32 `cbor:"3,keyasint"` // highest feature level
	Build       string `cbor:"4,keyasint"` // for display
}

// MemberRemove deletes the record of a controller.
type MemberRemove struct {
	ID string `cbor:"1,keyasint"`
	// Removed: the leader has removed it from Raft, so the command succeeds also if there is no record.
	Removed bool `cbor:"986,keyasint,omitempty"`
}

// WebhooksSent deletes webhooks that have been delivered.
type WebhooksSent struct {
	Through uint64 `cbor:"1,keyasint"` // number of the last delivered webhook
}

// ProblemSet stores a problem, or deletes it. A stored problem that turns into a posted one gets a webhook, and so
// does the end of a posted one.
type ProblemSet struct {
	Problem model.Problem `cbor:"1,keyasint"`
	Ended   bool          `cbor:"2,keyasint"`
}

// TokenCreate creates a token, or a join code that can be exchanged for tokens.
type TokenCreate struct {
	Hash  []byte     `cbor:"1,keyasint"` // SHA-256 of the secret
	Name  string     `cbor:"2,keyasint"`
	Role  model.Role `cbor:"3,keyasint"`
	TTLMS int64      `cbor:"4,keyasint"` // lifetime of the token; 0: unlimited
	Join  bool       `cbor:"5,keyasint"` // create a join code for such a token
	By    string     `cbor:"6,keyasint"` // name of the administrator, for display

	ValidMS int64 `cbor:"996,keyasint,omitempty"` // lifetime of the join code; 0: an hour
	// SameUser permits a name that was revoked.
	SameUser bool `cbor:"7,keyasint,omitempty"`
}

// TokenExchange exchanges a join code for a token. Repeating it changes nothing.
type TokenExchange struct {
	Code []byte `cbor:"1,keyasint"` // SHA-256 of the join code
	Hash []byte `cbor:"2,keyasint"` // SHA-256 of the secret of the new token, which the client chose
}

// TokenRevoke deletes one token or join code, or all with a name.
type TokenRevoke struct {
	Target string `cbor:"1,keyasint"` // ID or name
	// SignOut revokes only the sign-in token whose ID is Target, and does not block its owner.
	SignOut bool `cbor:"2,keyasint,omitempty"`
}

// CARotate records that an administrator replaces the certificate authority of the cluster. It
// changes nothing in the lease table.
type CARotate struct {
	Pin string `cbor:"1,keyasint"` // of the new authority
}

// LeaderTransfer records that an administrator has made a controller the leader. It exists only
// for the audit log.
type LeaderTransfer struct {
	ID string `cbor:"1,keyasint"` // of the new leader
}

// VolumeDelete records that a host is asked to delete a volume. It exists only for the audit log.
type VolumeDelete struct {
	Host    string `cbor:"1,keyasint"`
	Dir     string `cbor:"2,keyasint"` // relative to the home of Account
	Account string `cbor:"3,keyasint"`
	By      string `cbor:"4,keyasint"` // for display
}

// BackupPart stores a part of a backup that is to be restored. Number 0 deletes the parts of earlier
// uploads.
type BackupPart struct {
	Upload string `cbor:"1,keyasint"` // random ID of the upload
	Number uint32 `cbor:"2,keyasint"` // from 0, in order
	Data   []byte `cbor:"3,keyasint"`
}

// BackupRestore restores an uploaded backup and begins a new generation.
type BackupRestore struct {
	Upload string `cbor:"1,keyasint"`
	Parts  uint32 `cbor:"2,keyasint"` // number of parts
	// Lost is the ID of the cluster of the backup if its lease table is gone, so that this cluster
	// replaces it; "": the backup is of this cluster.
	Lost string `cbor:"3,keyasint"`
	// Queue restores the queued jobs of a lost cluster, too. Some may have run since the backup.
	Queue bool `cbor:"4,keyasint"`
}

// DigestReport is the digest of one voter at the index of a checkpoint.
type DigestReport struct {
	Node   string `cbor:"1,keyasint"`
	Digest []byte `cbor:"2,keyasint"` // 16 bytes
}

// Checkpoint carries the digests of the voters at one index.
type Checkpoint struct {
	Index   uint64         `cbor:"1,keyasint"`
	Voters  uint32         `cbor:"2,keyasint"` // a majority is more than half of these
	Reports []DigestReport `cbor:"3,keyasint"` // sorted by node; only of voters that responded
}

// Majority returns the most frequent digest, and how many voters reported it.
func (b *Checkpoint) Majority() (digest []byte, count int) {
	for _, r := range b.Reports {
		n := 0
		for _, other := range b.Reports {
			if string(other.Digest) == string(r.Digest) {
				n++
			}
		}
		if n > count {
			digest, count = r.Digest, n
		}
	}
	return digest, count
}

// Differ reports whether two digests differ.
func (b *Checkpoint) Differ() bool {
	return slices.ContainsFunc(b.Reports, func(r DigestReport) bool { return string(r.Digest) != string(b.Reports[0].Digest) })
}

// Decides reports whether the checkpoint is worth an entry: it contains the digests of a majority of
// the voters, or a difference.
func (b *Checkpoint) Decides() bool { return b.Differ() || 2*len(b.Reports) > int(b.Voters) }
