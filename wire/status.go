package wire

import (
	"slices"
	"time"

	"rcd/model"
)

// Status is the response to GET /v1/status: the condition of the cluster as one controller sees it.
type Status struct {
	Health Health `json:"health"`
	Node   string `json:"node"`   // the controller that responded
	Leader string `json:"leader"` // "" without one
	// AgeMS is the maximum age of the devices, jobs and changes below, in milliseconds; 0 if the leader
	// has confirmed them.
	AgeMS       int64  `json:"age_ms"`
	Controllers Quorum `json:"controllers"`
	// Addresses are those at which other machines reach the controllers now, as HOST:PORT. Loopback is omitted.
	Addresses []string `json:"addresses,omitempty"`
	// TieBreakers are the IDs of the controllers with lead: false.
	TieBreakers []string `json:"tie_breakers,omitempty"`
	// Racks is omitted if no controller and no host names a rack.
	Racks *RackSurvival `json:"racks,omitempty"`
	// Problems are the conditions that an operator should look at, the most important first.
	Problems []Problem    `json:"problems"`
	Devices  DeviceCounts `json:"devices"`
	// Divided splits Devices into whole devices and parts of GPUs. It is omitted if there are no
	// parts.
	Divided  *DividedCounts `json:"divided,omitempty"`
	Queued   int            `json:"queued"`              // jobs in the queue
	NextFree *NextFree      `json:"next_free,omitempty"` // omitted if no busy device has a time limit
	Ended    map[string]int `json:"ended"`               // jobs that ended in the last hour, by state
	Services map[string]int `json:"services,omitempty"`  // by state
	Changes  []StatusChange `json:"changes"`             // of controllers, hosts and devices in the last hour, newest first
}

// Health is the condition of a cluster.
type Health string

// The conditions of a cluster.
const (
	Healthy     Health = "healthy"
	Degraded    Health = "degraded"    // it works, but something needs an operator
	Unavailable Health = "unavailable" // it accepts no changes
)

// Problem is a condition that needs an operator. Its Message begins with a short statement of what is
// wrong (see Title), followed by the impact and the next step.
type Problem struct {
	Code    string     `json:"code"`
	Message string     `json:"message"`
	Command string     `json:"command,omitempty"` // the recommended next step, which never destroys anything
	Since   *time.Time `json:"since,omitempty"`
	Host    string     `json:"host,omitempty"`    // the host that causes it
	Devices []string   `json:"devices,omitempty"` // IDs of the devices that cause it
	// Headline states the condition in a few words, such as "controller c3 is unreachable".
	Headline string `json:"title,omitempty"`
	// Subject distinguishes problems with the same code, such as one for each disk. It does not change
	// while the problem lasts. It is omitted if Controller, Peer, Host or Service already do so.
	Subject string `json:"subject,omitempty"`
	// Hosts are all hosts that have the problem.
	Hosts model.HostList `json:"hosts,omitempty"`
	// Cause is why Devices are out of service or suspect, or the processes that use them outside rc. It is
	// for display, and equal for devices with the same fault.
	Cause string `json:"cause,omitempty"`
	// Full: the processes outside rc have filled the devices.
	Full bool `json:"full,omitempty"`
	// ReturnsByItself: the devices leave the quarantine, or the host gets all jobs again, without an operator when
	// the cause is gone.
	ReturnsByItself bool `json:"returns_by_itself,omitempty"`
	// Controller is the ID of the controller that has the problem, Peer is at the other end of its failed link,
	// and Rack is the name of a silent rack.
	Controller string `json:"controller,omitempty"`
	Peer       string `json:"peer,omitempty"`
	Rack       string `json:"rack,omitempty"`
	// Service is the name of the service that has the problem.
	Service string `json:"service,omitempty"`
	// PartOf is set if another problem includes this one. It names the subject of the other
	// problem: an unreachable rack, or a host or controller with a full disk. This problem is still
	// listed for programs that look for its code, but people should be shown only the other one.
	PartOf string `json:"part_of,omitempty"`
	// Replay is the progress of a Controller that is replaying its log.
	Replay *Replay `json:"replay,omitempty"`
	// User is the user whose reads took the most time among those who overloaded Controller. Only
	// administrators receive it.
	User string `json:"user,omitempty"`
	// Alternatives are steps for when Command does not help. They can be destructive.
	Alternatives []Alternative `json:"alternatives,omitempty"`
}

// Alternative is a command that resolves a problem, but is only appropriate under a condition.
type Alternative struct {
	When    string `json:"when"` // such as "Only if c3 is permanently lost"
	Command string `json:"command"`
}

// OwnProblems returns the problems that are not part of another one.
func (s *Status) OwnProblems() []Problem {
	return slices.DeleteFunc(slices.Clone(s.Problems), func(p Problem) bool { return p.PartOf != "" })
}

// Replaying returns the IDs of the voters that are replaying their logs.
func (s *Status) Replaying() (ids []string) {
	for _, p := range s.Problems {
		lacksVote := func(other Problem) bool {
			return other.Code == "controller_without_vote" && other.Controller == p.Controller
		}
		if p.Code == ProblemReplaying && !slices.ContainsFunc(s.Problems, lacksVote) {
			ids = append(ids, p.Controller)
		}
	}
	return ids
}

// Tolerated returns how many controllers can safely fail now. Unlike Quorum.Spare, it does not rely
// on a controller that is replaying its log, which cannot serve requests and may be unable to vote.
func (s *Status) Tolerated() int {
	if s.Health == Unavailable {
		return 0
	}
	return max(s.Controllers.Spare()-len(s.Replaying()), 0)
}

// The codes of problems without contact.
const (
	ProblemUnreachable = "controller_unreachable"
	ProblemHostSilent  = "host_silent"
	ProblemRackSilent  = "rack_silent"
	ProblemLink        = "controller_link_failed" // between two controllers that work
)

// The codes of problems that concern controller load.
const (
	ProblemOverloaded = "controller_overloaded" // it rejects reads, or is short of CPU time
	ProblemReplaying  = "controller_replaying"  // it has not applied its Raft log yet
	ProblemSlow       = "controller_slow"       // two controllers do not respond to each other in time
	ProblemElections  = "repeated_elections"    // leaders keep timing out
)

// ProblemQuarantined is the code of the problem that devices are out of service.
const ProblemQuarantined = "device_quarantined"

// ProblemRackDecisive is the code of the problem that one rack has too many of the voters.
const ProblemRackDecisive = "rack_decisive"

// The codes of minor problems.
const (
	ProblemSuspect  = "device_suspect"  // several jobs have failed quickly on a device; they may be the cause
	ProblemVersions = "versions_differ" // an upgrade is not complete
	ProblemRestored = "restored_backup" // the lease table was replaced by an older one in the last day
	// ProblemLevelHeld: max_feature_level of a controller holds the feature level.
	ProblemLevelHeld = "feature_level_held"
	// ProblemUsedOutside: a process without a lease uses a GPU.
	ProblemUsedOutside = "device_used_outside"
	// ProblemBound: queued jobs can start only on one host, because results that they need are only there.
	ProblemBound = "job_bound"
	// ProblemResultsAway: queued jobs wait for results whose host is not in contact.
	ProblemResultsAway = "results_host_away"
	// ProblemRetryWaits: a running job waits for its silent host before it is retried.
	ProblemRetryWaits = "retry_waits"
	// ProblemEvicted: the controllers have recently deleted the last copy of results before it expired.
	ProblemEvicted = "results_evicted"
	// ProblemSlotsFull: jobs without a GPU wait, because all slots that suit them are in use.
	ProblemSlotsFull = "slots_full"
	// ProblemNoRedundancy: there are two voters, and both are needed.
	ProblemNoRedundancy = "no_redundancy"
	// ProblemRackNames: hosts or controllers have nearly equal names of racks.
	ProblemRackNames = "rack_names_similar"
	// ProblemServiceUnready: the program of a service fails its probes.
	ProblemServiceUnready = "service_unready"
	// ProblemServiceWaits: a service cannot serve requests, because its job gets no devices.
	ProblemServiceWaits = "service_waits"
)

// Minor reports whether the problem does not affect the health of the cluster.
func (p Problem) Minor() bool {
	switch p.Code {
	case ProblemSuspect, ProblemVersions, ProblemLevelHeld, ProblemRestored, ProblemUsedOutside, ProblemBound, ProblemResultsAway, ProblemEvicted, ProblemSlotsFull, ProblemNoRedundancy, ProblemRackNames,
		ProblemServiceUnready, ProblemRetryWaits, ProblemUserPaused, AlarmGaveUp, AlarmDiskSpace:
		return true
	}
	return false
}

// DeviceCounts is the number of devices by what a new job can expect of them.
type DeviceCounts struct {
	Total        int `json:"total"`
	Free         int `json:"free"`
	Busy         int `json:"busy"`
	Idle         int `json:"idle"`           // busy, but their GPUs are idle; see the field idle of a job
	Drained      int `json:"drained"`        // not busy, on a host that is being drained
	OutOfService int `json:"out_of_service"` // in quarantine, or without contact
	// UsedOutside would be free, but processes without a lease use them.
	UsedOutside int `json:"used_outside,omitempty"`
	Preemptible int `json:"preemptible,omitempty"` // busy, with a preemptible job
	Claimed     int `json:"claimed,omitempty"`     // would be free, but are kept for a job that waits for others
	// Full are those of UsedOutside that only a job that names them gets.
	Full int `json:"full,omitempty"`
	// Foreign are those of Free whose hosts belong to a group of which the caller is no member.
	Foreign int `json:"foreign,omitempty"`
	// Reserved are those of Free, and not of Foreign, that are reserved for a waiting job.
	Reserved int `json:"reserved,omitempty"`
	// Display would be free, but are display cards. They are not among Free.
	Display int `json:"display,omitempty"`
	// NoContact and Undeclared are those of OutOfService with these values of Availability.
	NoContact  int `json:"no_contact,omitempty"`
	Undeclared int `json:"undeclared,omitempty"`
}

// DividedCounts splits the DeviceCounts of a cluster with divided GPUs.
type DividedCounts struct {
	Whole DeviceCounts `json:"whole"`
	Parts DeviceCounts `json:"parts"` // only for jobs that state their GPU memory
}

// WholeDevices returns the counts of the devices that are not parts of a GPU.
func (s *Status) WholeDevices() DeviceCounts {
	if s.Divided != nil {
		return s.Divided.Whole
	}
	return s.Devices
}

// NextFree is the busy device that becomes free first, unless it is reserved, foreign to the
// caller, or a part of a GPU.
type NextFree struct {
	DeviceID string    `json:"device_id"`
	By       time.Time `json:"by"` // the latest time
}

// StatusChange is a change in the history of a cluster.
type StatusChange struct {
	At      time.Time `json:"at"`
	Message string    `json:"message"`
	// Headline is the beginning of Message, without free text.
	Headline string `json:"headline,omitempty"`
	// Code is what has happened to Device. Both are omitted unless the change is about a device.
	Code   DeviceChange `json:"code,omitempty"`
	Device string       `json:"device,omitempty"`
	// Cause is why the device was taken out of service, as in Problem.
	Cause string `json:"cause,omitempty"`
}

// DeviceChange is what has happened to a device.
type DeviceChange string

// The changes of a device.
const (
	ChangeQuarantined DeviceChange = "device_quarantined" // it was taken out of service
	ChangeCleared     DeviceChange = "device_cleared"     // its quarantine has ended, but its host does not report it
	ChangeReturned    DeviceChange = "device_returned"    // it is in service again
	ChangeRemoved     DeviceChange = "device_removed"
)
