package command

import (
	"rcd/internal/text/suggest"
	"rcd/model"
)

// Code is the reason of a rejection; empty means accepted. The API returns the same codes where it
// has them.
type Code string

// The codes of the state machine.
const (
	OK                 Code = ""
	StaleEpoch         Code = "stale_epoch" // not stored; the proposer retries
	InternalInvariant  Code = "internal_invariant"
	BadRequest         Code = "bad_request"
	BadSelector        Code = "bad_selector"
	PriorityOutOfRange Code = "priority_out_of_range"
	UnknownDevice      Code = "unknown_device"
	NoMatchingDevice   Code = "no_matching_device"
	RuntimeAboveLimit  Code = "runtime_above_ceiling"
	// NotPlaced: a no_wait job was accepted and found no free device. It is stored as killed.
	NotPlaced         Code = "not_placed"
	QueueFull         Code = "queue_full"
	TooManySelectors  Code = "too_many_selectors"
	EnvTooLarge       Code = "env_too_large"
	ArrayTooLarge     Code = "array_too_large"
	KeyReused         Code = "idempotency_key_reused" // 422: same key, another body
	NotFound          Code = "not_found"
	NotJobOwner       Code = "not_job_owner"
	NotCancellable    Code = "not_cancellable"
	DeviceNotCleared  Code = "device_not_cleared"
	UnknownAgent      Code = "unknown_agent"  // host never registered
	StaleInstance     Code = "stale_instance" // another agent process has registered since
	WrongMachine      Code = "wrong_machine"  // the host name belongs to another machine
	StaleLease        Code = "stale_lease"    // the job has another lease, or none
	AlreadyEnded      Code = "already_ended"  // the job had ended; new details were added
	UnknownSetting    Code = "unknown_setting"
	SettingRefused    Code = "setting_refused"
	LimitExceeded     Code = "limit_exceeded" // hosts, devices, labels
	DeviceNotFound    Code = "device_not_found"
	DeviceBusy        Code = "device_busy" // the device has a live lease
	SheetTooLarge     Code = "sheet_too_large"
	NotExtendable     Code = "not_extendable"
	NotChangeable     Code = "not_changeable"
	NotReleasable     Code = "not_releasable"
	NotRequeueable    Code = "not_requeueable"
	FeatureRefused    Code = "feature_not_supported" // a controller does not support the level
	StaleCheckpoint   Code = "stale_checkpoint"      // at or below the last checkpoint
	HoldEnded         Code = "hold_ended"            // the hold has ended or is being killed
	HoldWaiting       Code = "hold_waiting"          // the hold has no device yet
	HoldFull          Code = "hold_full"             // the hold has the maximum number of jobs
	InvalidJoinCode   Code = "invalid_join_code"     // unknown, used or expired
	HostSilent        Code = "host_silent"           // a copy needs a host that is in contact
	CopiesFull        Code = "too_many_copies"       // the host has the maximum number of copies
	NoHost            Code = "no_host"               // the job has no host yet, or never had one
	NoFiles           Code = "no_files"              // the job does not wait for files, or none were copied
	RestoreRefused    Code = "restore_refused"       // the backup cannot be restored into this cluster
	BundleUnsupported Code = "bundle_unsupported"    // only hosts with an older agent could run the job
	NoResults         Code = "no_results"            // the job has no directory, or model.JobSpec.NoResults
	SourceGone        Code = "source_gone"           // the results of a source no longer exist, or cannot be used
	UploadNotWanted   Code = "upload_not_wanted"     // the attempt is not the last one, or its results are not needed
	HostOfGroup       Code = "host_of_group"         // the host belongs to a group, and the caller is no member or it is in another one
	AboveMax          Code = "above_max"             // the job needs more common devices than its owner can ever have
	NameRevoked       Code = "name_revoked"          // the name is that of a revoked user
)

// Result is the result of one command, the same on every replica. It reflects the state after the
// scheduling at the end of the entry.
type Result struct {
	Code    Code
	Message string // what happened and what to do, without Steps; empty if accepted
	// Steps are the commands that a user can run after a rejection. They are not stored, so they can
	// change without a feature level.
	Steps []suggest.Step
	// Jobs are the jobs that the command created or named, after scheduling. For a repeated request
	// they are the jobs of the first request, in their current state.
	Jobs []*model.Job
	// Positions are the queue positions of Jobs, from 1; 0: not queued, or fair_turns is on.
	Positions []int
	Device    *model.Device
	// Repeat: the request ID was known, and the command changed nothing.
	Repeat bool
	// UserPaused is set with NotPlaced if a matching device is free, but its host pauses the submitter.
	UserPaused bool
	// ShortJobsOnly is set with NotPlaced if a matching GPU is free, but requires a time limit.
	ShortJobsOnly bool
	// Kill is the outcome of a job.kill.
	Kill KillOutcome
	// Array is the array with a template that the command created, or the array that it killed. Jobs is
	// then empty.
	Array *model.ArraySummary
	// Service is the service that the command has named; nil if it does not exist.
	Service *model.Service
}

// Explanation returns the message of a rejection with its steps.
func (r Result) Explanation() suggest.Message { return suggest.Text(r.Message).With(r.Steps...) }

// KillOutcome is the outcome of an accepted job.kill.
type KillOutcome uint8

// The outcomes of an accepted kill.
const (
	KillNone      KillOutcome = iota
	KillCancelled             // the job was queued and has ended
	KillOrdered               // the host was ordered to kill it; job.finish follows
	KillFinalized             // the host is out of contact; the job has ended without it
)

// EventKind is the type of an event.
type EventKind uint8

// The events of the state machine.
const (
	EventEpoch            EventKind = iota + 1 // Term begun
	EventAgentRegistered                       // Host, Instance
	EventJobQueued                             // Job
	EventJobPlaced                             // Job, Lease, Host, Device
	EventJobRequeued                           // Job returned to the queue
	EventJobStarted                            // Job, Lease, Host
	EventJobEnded                              // Job, Host, Reason
	EventJobLateResult                         // Job, Host
	EventKillRequested                         // Job, Host
	EventLeaseEnded                            // Lease, Host
	EventDeviceState                           // Device, Host, Reason: state, reason, detail, suspicion or drain changed
	EventDeviceRecovered                       // Device, Host, Reason of the quarantine
	EventLabels                                // Device, Host
	EventSettings                              // Reason, for a group
	EventInvariant                             // Reason: the invariant that the entry broke
	EventJobExtended                           // Job, Lease, Host
	EventSheets                                // Host
	EventDeviceRetired                         // Device, Host
	EventRecoveryWithheld                      // Device, Host, Reason: too many automatic returns
	EventWriteOffWithheld                      // Reason: the number of silent agents
	EventFeature                               // Reason: the new level
	EventMembers                               // Reason: the controller
	EventCheckpoint                            // a majority of the voters agrees on the digest
	EventDiverged                              // Reason: a controller whose digest differs from the majority
	EventNoMajority                            // Reason: the digests of the voters, which have no majority
	EventHoldSilent                            // Job, Host: the client has been silent for half of the session timeout
	EventHoldContact                           // Job, Host: the client is in contact again
	EventHostDrained                           // Host, Reason: the drain has started or changed
	EventHostUndrained                         // Host
	EventFilesReady                            // Job, Lease, Host
	EventJobIdle                               // Job, Lease, Host, Reason: its GPUs are idle, and it may end
	EventJobInUse                              // Job, Lease, Host: they are in use again, or measured from the start
	EventHoldEnding                            // Job, Host: the hold reaches its time limit soon
	EventGeneration                            // Reason: why the lease table has begun a new generation
	EventJobAdopted                            // Job, Lease, Host, Device: the host runs a job that a lost lease table has placed
	EventRackSilent                            // Reason: the rack
	EventRackContact                           // Reason: the rack, which is no longer silent
	EventJobChanged                            // Job, Reason: its new options
	EventResults                               // Job, Host, Reason: what has happened to its results; "": only what the host must keep or store has changed
	EventService                               // Service, Job, Reason: its state and the reason for it, or "removed"
)

// Event is a change that an entry made. Index is that of the entry. Fields that the kind does not
// list are zero.
type Event struct {
	Index uint64
	Term  uint64
	// Command is the position of the command that caused the event. The scheduler runs after the last
	// command; for its events, Command is the number of commands.
	Command  int
	Kind     EventKind
	Job      uint64
	Lease    uint64
	Host     string
	Device   string
	Instance string
	Reason   string
	Service  string
	Failover string // of EventEpoch: the result of Failover.Clause
	// Headline and Details are the two parts of Failover, or of the Reason of EventService. The Headline
	// of a service is the name of its state, or "removed". Only Details can contain free text.
	Headline, Details string
}
