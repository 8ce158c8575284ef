package history

import (
	"cmp"
	"slices"
	"time"
)

// History contains the observations of one run. All times are since its start.
type History struct {
	Seed    uint64        `json:"seed"`
	Began   time.Time     `json:"began,omitzero"` // to find a time in the daemons' logs
	Length  time.Duration `json:"length"`
	Holdoff time.Duration `json:"holdoff"` // setting of the cluster
	Rate    float64       `json:"rate"`    // operations per second before the first fault
	Nodes   []string      `json:"nodes"`
	Devices []string      `json:"devices"`
	// PreemptAfter is how long a preemptible job runs at least.
	PreemptAfter time.Duration `json:"preempt_after,omitempty"`
	// Racks contains the rack of each controller and each device host.
	Racks map[string]string `json:"racks,omitempty"`
	// Quotas are numbers of devices by user. They do not change during the run.
	Quotas map[string]int `json:"quotas,omitempty"`
	// Limits are the hard limits by user. They do not change, and neither does the Group.
	Limits map[string]int `json:"limits,omitempty"`
	Group  Group          `json:"group,omitzero"`

	Faults  []Fault  `json:"faults"`
	Submits []Submit `json:"submits"`
	// Rejected contains the marks of the submits that were rejected because their device was busy.
	Rejected []string `json:"rejected,omitempty"`
	// Releases are the requests to end holds. Nothing else ends a hold.
	Releases []Release `json:"releases"`
	Requeues []Requeue `json:"requeues,omitempty"`
	Ends     []End     `json:"ends"`
	Reads    []Read    `json:"reads"`
	Outputs  []Output  `json:"outputs"`
	// OldOutputs contains each whole output of Outputs, as read again after the last fault.
	OldOutputs []Output `json:"old_outputs,omitempty"`
	Digests    []Digest `json:"digests"`
	// Jobs contains all jobs that existed at the end; nil if they could not be listed.
	Jobs []Job `json:"jobs"`
	// Uses contains the uses of all devices and slots, in the order in which the processes of the jobs have written them.
	Uses []Use `json:"uses"`
	// Counters contains what the jobs have written about the counter in their directory, in order for each job.
	Counters []Counter `json:"counters,omitempty"`
	// Attempts contains the output of jobs with several attempts, as read from a leader that has missed the first.
	Attempts []Output `json:"attempts,omitempty"`
	// Restored contains the jobs that ran in a later attempt than that of the backup when the cluster was lost.
	Restored []Restored `json:"restored,omitempty"`
	// Volumes contains the projects with volumes.
	Volumes []*VolumeProject `json:"volumes,omitempty"`
	// VolumeFailures contains each failed rc volume add and rc fetch in those projects.
	VolumeFailures []Step `json:"volume_failures,omitempty"`
	// Calls contains the requests to services.
	Calls []Call `json:"calls,omitempty"`
	// WriteProbes and ReadProbes are the requests of two clients that measure how long they wait.
	WriteProbes Probes `json:"write_probes,omitempty"`
	ReadProbes  Probes `json:"read_probes,omitempty"`
	// HostCallFaults and FollowerCallFaults are faults.Target.HostCalls and FollowerCalls.
	HostCallFaults     int `json:"host_call_faults,omitempty"`
	FollowerCallFaults int `json:"follower_call_faults,omitempty"`
	// Leaks names each place in which the secret of the jobs was found.
	Leaks []string `json:"leaks,omitempty"`
	// Lacks describes each feature that the run has exercised too little. With one, the run is void.
	Lacks []string `json:"lacks,omitempty"`
	// Other contains problems that were found during the run.
	Other []Violation `json:"other,omitempty"`
}

// Fault is a period in which something of the cluster did not work.
type Fault struct {
	Name   string        `json:"name"`
	Target string        `json:"target"` // ID of the controller, or name of the device host or rack
	Start  time.Duration `json:"start"`
	End    time.Duration `json:"end"`
	// Ready is when all controllers were ready again, or 0. After its start, a controller replays its log.
	Ready time.Duration `json:"ready,omitempty"`
	// Silent: the agent of the host was not running or reached no majority in this period.
	Silent bool `json:"silent,omitempty"`
	// Leader: the leader was killed, so that another epoch began.
	Leader bool `json:"leader,omitempty"`
	// Ends: it can end a job whose process continues.
	Ends bool `json:"ends,omitempty"`
	// PowerOff: the jobs that were running at its start have died.
	PowerOff bool `json:"power_off,omitempty"`
	// DiskFull: the disk of the host was full. Drain: the host was drained.
	DiskFull bool `json:"disk_full,omitempty"`
	Drain    bool `json:"drain,omitempty"`
	// Prepared is how long after Start the leader was killed.
	Prepared time.Duration `json:"prepared,omitempty"`
	// WriteLimit, unless 0, is the time within which Write had to succeed. Write was sent once the
	// fault was in place, or after the end of a stall.
	WriteLimit time.Duration `json:"write_limit,omitempty"`
	Write      Probe         `json:"write,omitzero"`
	// Evidence describes what an overload or a slowdown did. Missed is set if the fault did not
	// take effect.
	Evidence string `json:"evidence,omitempty"`
	Missed   bool   `json:"missed,omitempty"`
}

// Affects reports whether a controller or a device host is the target of a fault, or in its rack.
func (h *History) Affects(f Fault, name string) bool {
	return f.Target != "" && (f.Target == name || f.Target == h.Racks[name])
}

// Submit is a request for a job.
type Submit struct {
	Client int           `json:"client"`
	Mark   string        `json:"mark"` // unique; the job contains it
	Kind   string        `json:"kind"` // how it was submitted
	Call   time.Duration `json:"call"`
	Return time.Duration `json:"return"` // 0: the outcome is unknown
	// IDs are the jobs that each acknowledgement named. A client can send a request several times.
	IDs []string `json:"ids,omitempty"`
	// Device and Lease are those in the acknowledgement, if the job did not have to wait.
	Device string `json:"device,omitempty"`
	Lease  uint64 `json:"lease,omitempty"`
	Exit   int    `json:"exit"` // the exit code of its process, if nothing ends it
	// Result is the exit code of rc, and Message what it has printed to stderr; nil without rc.
	Result  *int   `json:"result,omitempty"`
	Message string `json:"message,omitempty"`
	// Killed: the client has requested its end.
	Killed bool `json:"killed,omitempty"`
	// Preemptible, Requeue and Keep: the job has this option.
	Preemptible bool `json:"preemptible,omitempty"`
	Requeue     bool `json:"requeue,omitempty"`
	Keep        bool `json:"keep,omitempty"`
	// Shares: it states its GPU memory, so it may get a part of a GPU. Part is the part that it names.
	Shares bool   `json:"shares,omitempty"`
	Part   string `json:"part,omitempty"`
	// From is the job with whose results it starts, after any end of that job.
	From string `json:"from,omitempty"`
	// Members are like From: the jobs of an array with whose results it starts.
	Members []string `json:"members,omitempty"`
	// After are the jobs that must succeed before it starts.
	After []string `json:"after,omitempty"`
	// Retries is how often it may run again after a failure of its host.
	Retries int `json:"retries,omitempty"`
	// Files are the checksums of the files of --sync at the time of the request, by path; nil without it.
	Files map[string]string `json:"files,omitempty"`
}

// Release is a request to end a hold.
type Release struct {
	Job  string        `json:"job"`
	Call time.Duration `json:"call"`
}

// Requeue is a request to queue a job again, with any outcome.
type Requeue struct {
	Job string `json:"job"`
	// Running: it was accepted, and the first attempt of the job was running.
	Running bool `json:"running,omitempty"`
}

// End is the observation that a job has ended.
type End struct {
	Job    string        `json:"job"`
	Return time.Duration `json:"return"`
}

// Read is the complete state of the cluster as one controller has returned it.
type Read struct {
	Node    string        `json:"node"`
	Call    time.Duration `json:"call"`
	Return  time.Duration `json:"return"`
	Devices []Device      `json:"devices"`
	Waiting []Waiting     `json:"waiting,omitempty"` // in the order of the queue
}

// Device is the state of a device in a Read.
type Device struct {
	ID         string `json:"id"`
	State      string `json:"state"`
	Quarantine string `json:"quarantine,omitempty"` // category
	Job        string `json:"job,omitempty"`        // that has the lease
	Lease      uint64 `json:"lease,omitempty"`
	User       string `json:"user,omitempty"`     // who has submitted the job
	Count      int    `json:"count,omitempty"`    // devices that the job has requested on this host; 0 means 1
	Reserved   string `json:"reserved,omitempty"` // the job for which it is reserved
	Suspect    string `json:"suspect,omitempty"`  // why it is used last, or not for some time
	// BlockedBy is the device of another division of its GPU whose lease it waits for.
	BlockedBy string `json:"blocked_by,omitempty"`
	// Usable: a job that waits for any device could start on it, unless it is reserved.
	Usable bool `json:"usable,omitempty"`
	// Claimable is Usable for an ordinary job that preempts the one on the device.
	Claimable   bool   `json:"claimable,omitempty"`
	Preemptible bool   `json:"preemptible,omitempty"` // of its job
	Claimed     string `json:"claimed,omitempty"`     // the queued job that gets it next
	// Yields: its job is a service that can have got it although it was reserved. A read does not show whether it has.
	Yields bool `json:"yields,omitempty"`
	// Unlimited: it has an ordinary job without a time limit, so the time at which it becomes free is unknown.
	Unlimited bool `json:"unlimited,omitempty"`
}

// Waiting is a queued job in a Read. Its time limit is ignored, and its selector matches all devices. All jobs have the
// same priority.
type Waiting struct {
	Job    string `json:"job"`
	Device string `json:"device,omitempty"` // the only one that it can use
	User   string `json:"user,omitempty"`
	Count  int    `json:"count,omitempty"` // devices on each host; 0 means 1
	Hosts  int    `json:"hosts,omitempty"` // 0 means 1

	Preemptible bool `json:"preemptible,omitempty"`
	Shares      bool `json:"shares,omitempty"` // see Submit
	// Claims: it waits for the end of the leases on certain devices. Kept: they are those of a failed job.
	Claims bool `json:"claims,omitempty"`
	Kept   bool `json:"kept,omitempty"`
	// Directory: it needs room for files. Refused: a host has refused it, and it avoids that host.
	Directory bool `json:"directory,omitempty"`
	Refused   bool `json:"refused,omitempty"`
	// Fetches: it needs files from a host, so below feature level 6 it uses no devices that are reserved for another job.
	Fetches bool `json:"fetches,omitempty"`
}

// Output is what a client has received of the output of a job, which prints the numbers from 1 to Want.
type Output struct {
	Job  string `json:"job"`
	Want int    `json:"want"`
	// Ranges are the received numbers in their order, as first and last ones of each sequence.
	Ranges [][2]int `json:"ranges"`
	Gaps   int      `json:"gaps"` // reported ones
	// Records are the lines that its attempts have printed with each Use, in order. They have only Attempt and What.
	Records []Use `json:"records,omitempty"`
	// Lost is the last attempt of which a line states that it was lost, or 0.
	Lost int `json:"lost,omitempty"`
	// Masked is the number of masked copies of the secret.
	Masked int `json:"masked,omitempty"`
	// Other is the first text that the job did not print.
	Other string `json:"other,omitempty"`
	// Complete: the response stated that the output is complete.
	Complete bool          `json:"complete"`
	Return   time.Duration `json:"return"`
}

// Whole reports whether the client has received all of the output.
func (o *Output) Whole() bool {
	return o.Complete && o.Gaps == 0 && o.Other == "" && (o.Want == 0 || slices.Equal(o.Ranges, [][2]int{{1, o.Want}}))
}

// Add appends a received number.
func (o *Output) Add(n int) {
	if last := len(o.Ranges) - 1; last >= 0 && o.Ranges[last][1]+1 == n {
		o.Ranges[last][1] = n
		return
	}
	o.Ranges = append(o.Ranges, [2]int{n, n})
}

// Digest is the digest of the lease table of a controller at an index. Node "replay" is a replay of its log.
type Digest struct {
	Node   string        `json:"node"`
	Index  uint64        `json:"index"`
	Digest string        `json:"digest"`
	At     time.Duration `json:"at"`
}

// Job is a job at the end of the run.
type Job struct {
	ID      string   `json:"id"`
	Mark    string   `json:"mark"`
	User    string   `json:"user,omitempty"`
	State   string   `json:"state"`
	Code    string   `json:"code,omitempty"`
	Exit    *int     `json:"exit,omitempty"`
	Hosts   int      `json:"hosts,omitempty"` // that it has requested; 0 means 1
	Rank    int      `json:"rank,omitempty"`  // of its host; each has a job
	Lease   uint64   `json:"lease,omitempty"`
	Devices []string `json:"devices,omitempty"`
	Ended   bool     `json:"ended"`
	// Requeues and Preemptions count its returns to the queue.
	Requeues    int           `json:"requeues,omitempty"`
	Preemptions int           `json:"preemptions,omitempty"`
	Limit       time.Duration `json:"limit,omitempty"` // 0: none
	// Refusals counts the starts that a host has refused. Each is an attempt.
	Refusals int `json:"refusals,omitempty"`
	// Unfetched counts the attempts that could not fetch their files from another host.
	Unfetched int `json:"unfetched,omitempty"`
	// Reported are the earlier attempts whose end their host has reported, as far as the job still lists them.
	Reported []int `json:"reported,omitempty"`
	// Lost counts the other ones, which were lost with their host.
	Lost int `json:"lost,omitempty"`
	// Member: it belongs to an array.
	Member bool `json:"member,omitempty"`
	// KeptBy is the hold of its devices after its failure, and NotKept why there is none.
	KeptBy  string `json:"kept_by,omitempty"`
	NotKept string `json:"not_kept,omitempty"`
	// Inherits is the failed job whose devices this hold keeps, or the hold that this job has taken over.
	Inherits string `json:"inherits,omitempty"`
	Serves   bool   `json:"serves,omitempty"` // it is the job of a service
	// Files are the checksums of the files that its process found in its directory, by path.
	Files map[string]string `json:"files,omitempty"`
	// Noted are the attempts, from 1, that have a note about their files.
	Noted []int `json:"noted,omitempty"`
	// Finished is the cluster time of its end since the start of the run, for the report only.
	Finished time.Duration `json:"finished,omitempty"`
}

// Use is a line that the process of a job has written about its device.
type Use struct {
	Device  string `json:"device"`
	What    string `json:"what"` // Begin, Signal, Finish or Conflict
	Job     string `json:"job"`
	Lease   uint64 `json:"lease"`
	Attempt int    `json:"attempt,omitempty"` // RC_ATTEMPT
}

// The values of Use.What.
const (
	Begin    = "begin"    // the process has locked the device
	Signal   = "signal"   // it has got its grace signal, and will end
	Finish   = "finish"   // it will end
	Conflict = "conflict" // a process of another job had the lock
)

// Violation is a broken law with its shortest explanation.
type Violation struct {
	Law  int    `json:"law"` // 0: no progress
	Text string `json:"text"`
	// Steps explain it, in order of time.
	Steps []Step `json:"steps,omitempty"`
}

// Step is an observation that is part of a violation.
type Step struct {
	From time.Duration `json:"from"`
	To   time.Duration `json:"to"` // 0: not known
	Text string        `json:"text"`
}

// Checkers are the checks by the name of what they check.
var Checkers = []struct {
	Name  string
	Check func(*History) []Violation
}{
	{"leases and reads", checkLeases},
	{"locks of devices", checkUses},
	{"divisions of GPUs", checkDivisions},
	{"jobs on parts", checkSharing},
	{"submits", checkSubmits},
	{"rejected submits", checkRejected},
	{"processes of jobs", checkRuns},
	{"returns to the queue", checkReturns},
	{"kept devices", checkKept},
	{"files of jobs", checkFiles},
	{"results", checkResults},
	{"volume contents", checkVolumeFiles},
	{"volume hosts", checkVolumeHosts},
	{"volume commands", checkVolumeFailures},
	{"members of arrays", checkMembers},
	{"dependencies", checkSteps},
	{"services", checkCalls},
	{"secrets", checkSecrets},
	{"output", checkOutput},
	{"output across attempts", checkRecords},
	{"old output", checkOldOutput},
	{"output of earlier attempts", checkAttempts},
	{"restored jobs", checkRestored},
	{"exit codes", checkExits},
	{"losses", checkLosses},
	{"digests", checkDigests},
	{"queue", checkQueue},
	{"jobs on several hosts", checkRanks},
	{"quotas", checkQuotas},
	{"hard limits", checkLimits},
	{"hosts of a group", checkGroup},
	{"silent hosts", checkSilence},
	{"holdoff", checkHoldoff},
	{"outages", checkOutages},
	{"progress during slowdowns", checkProgress},
}

// Check returns the violations of all laws.
func (h *History) Check() []Violation {
	found := slices.Clone(h.Other)
	for _, c := range Checkers {
		found = append(found, c.Check(h)...)
	}
	return found
}

// ended returns when each job was first seen to have ended.
func (h *History) ended() map[string]time.Duration {
	at := map[string]time.Duration{}
	for _, e := range h.Ends {
		if t, ok := at[e.Job]; !ok || e.Return < t {
			at[e.Job] = e.Return
		}
	}
	return at
}

// submitted returns the request of each job that was acknowledged.
func (h *History) submitted() map[string]*Submit {
	of, marks := map[string]*Submit{}, map[string]*Submit{}
	for i := range h.Submits {
		s := &h.Submits[i]
		marks[s.Mark] = s
		for _, id := range s.IDs {
			of[id] = s
		}
	}
	for _, j := range h.Jobs {
		if s := marks[j.Mark]; s != nil && of[j.ID] == nil {
			of[j.ID] = s
		}
	}
	return of
}

func sortSteps(steps []Step) []Step {
	slices.SortStableFunc(steps, func(a, b Step) int { return cmp.Compare(a.From, b.From) })
	return steps
}
