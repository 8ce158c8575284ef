package model

import (
	"slices"
	"strings"
)

// The types in this file cross all layers: the log, the messages between controllers and agents,
// and the files on a host contain the same ones.

// JobRef identifies a job and the lease under which it runs.
type JobRef struct {
	Job   uint64 `cbor:"1,keyasint"`
	Lease uint64 `cbor:"2,keyasint"`
}

// IdleJob is how long all GPUs of a job have been idle, as its host has measured it. 0: they are in use.
type IdleJob struct {
	JobRef
	IdleMS int64 `cbor:"3,keyasint"`
}

// StartNever is a value of JobSpec.StartWithinMS for a submit that arrives after its deadline: the
// job ends at once, and its request ID is stored.
const StartNever = -1

// JobSpec is what was submitted. Exactly one of Pinned, Selector, Hold and Of is set, but a job inside
// a hold can also have Pinned: then it gets only these devices of the hold.
type JobSpec struct {
	Kind         JobKind           `cbor:"1,keyasint"`
	Pinned       string            `cbor:"2,keyasint"` // requested device IDs; see PinnedDevices
	Selector     string            `cbor:"3,keyasint"` // as submitted, or ""
	Command      []string          `cbor:"4,keyasint"`
	Cwd          string            `cbor:"5,keyasint"`
	Env          map[string]string `cbor:"6,keyasint"`
	Submitter    string            `cbor:"7,keyasint"`
	ClientKey    string            `cbor:"8,keyasint"`  // idempotency_key of the body, or ""
	Priority     int8              `cbor:"9,keyasint"`  // -10 to 10
	MaxRuntimeS  int64             `cbor:"10,keyasint"` // 0: none requested; then set to the ceiling at placement
	IdleTimeoutS int64             `cbor:"11,keyasint"` // 0: none
	Stdio        Stdio             `cbor:"12,keyasint"`
	Note         string            `cbor:"13,keyasint"` // "reason" of the submitter
	NoWait       bool              `cbor:"14,keyasint"`
	// Hold is the number of the hold that the job runs inside, with the same lease; 0: the job has
	// a lease of its own.
	Hold uint64 `cbor:"15,keyasint,omitempty"`
	// SessionS ends a hold after its client has been silent for this many seconds; 0: the hold has
	// no session.
	SessionS int64 `cbor:"16,keyasint,omitempty"`
	// StartWithinMS ends a job that has not started after this time, in milliseconds. 0: no limit;
	// see also StartNever.
	StartWithinMS int64 `cbor:"17,keyasint,omitempty"`
	// SessionQueue limits the session to the time in the queue.
	SessionQueue bool `cbor:"18,keyasint,omitempty"`
	// ClientCwd is the directory in which the submitter typed the command, and ClientVenv that of the
	// active virtual environment. They are hints for hosts that run the job as its submitter.
	ClientCwd  string `cbor:"19,keyasint,omitempty"`
	ClientVenv string `cbor:"20,keyasint,omitempty"`
	// Count is the number of devices on each host; 0: one.
	Count uint32 `cbor:"21,keyasint,omitempty"`
	// Hosts is the number of hosts on which the command runs; 0: one.
	Hosts uint32 `cbor:"22,keyasint,omitempty"`
	// Retries is how often the job returns to the queue after a failure of its host or device.
	Retries uint32 `cbor:"23,keyasint,omitempty"`
	// Of is the number of the job whose files a copy transfers; 0: Pinned is a device, and the copy runs
	// as the user of its jobs. For a job, it is the running job that it is inside. Then it is also Hold,
	// which alone must be a hold: earlier builds have rejected other jobs there.
	Of uint64 `cbor:"24,keyasint,omitempty"`
	// Files: the job has a directory of its own on its host, in which it starts unless Cwd is set. It
	// starts after its client has copied files there. A copy of such a job uses the same directory.
	Files bool `cbor:"25,keyasint,omitempty"`
	// Image is the container image in which the command runs; "": it runs on the host. In a hold, it is the
	// default for the jobs inside. Mounts are directories of the host, see ParseMount.
	Image  string   `cbor:"26,keyasint,omitempty"`
	Mounts []string `cbor:"27,keyasint,omitempty"`
	// Entrypoint is a program that replaces the entrypoint of the image, and NoEntrypoint removes that. With
	// Pull, they are defaults in a hold, like Image.
	Entrypoint   string `cbor:"160,keyasint,omitempty"`
	NoEntrypoint bool   `cbor:"161,keyasint,omitempty"`
	Pull         Pull   `cbor:"162,keyasint,omitempty"`
	// Notify are the names of the people whom webhooks about the job mention, at most MaxNotify. Without
	// names, there are none about its start and its usual end.
	Notify []string `cbor:"30,keyasint,omitempty"`
	// Bundle are the files with which the job starts, in a directory of its own on its host; nil: none. Cwd can
	// then be relative to that directory.
	Bundle *Bundle `cbor:"100,keyasint,omitempty"`
	// After are the jobs and arrays that must have ended before this job starts, at most MaxAfter.
	After []Dependency `cbor:"111,keyasint,omitempty"`
	// Name is what the submitter calls the job, for lists and their filters; "": none. It is not unique.
	Name string `cbor:"110,keyasint,omitempty"`
	// NoGPU: the job runs in a slot of a host and sees no GPU. It needs no selector.
	NoGPU bool `cbor:"112,keyasint,omitempty"`
	// MemoryBytes and CPUs are what the host must have in total; 0: any. MemoryBytes is also the limit of
	// the job.
	MemoryBytes int64  `cbor:"113,keyasint,omitempty"`
	CPUs        uint32 `cbor:"114,keyasint,omitempty"`
	// Requeue: the job returns to the end of the queue when it reaches its time limit.
	Requeue bool `cbor:"180,keyasint,omitempty"`
	// Preemptible: the job uses only devices that no other job can use, and returns to the queue when
	// one needs them.
	Preemptible bool `cbor:"181,keyasint,omitempty"`
	// KeepS is for how many seconds the devices become a hold of the owner if the program fails; 0: they
	// do not.
	KeepS int64 `cbor:"182,keyasint,omitempty"`
	// Results are the paths to which the results are narrowed, see CleanResultPath. With them, the results are
	// also stored at the final end. NoResults: they are never stored.
	Results   []string `cbor:"230,keyasint,omitempty"`
	NoResults bool     `cbor:"231,keyasint,omitempty"`
	// From are the jobs and arrays with whose results the job starts. The lease table adds them to After.
	From []Dependency `cbor:"232,keyasint,omitempty"`
	// Resume is a job that has ended, and whose results this one continues; 0: none.
	Resume uint64 `cbor:"233,keyasint,omitempty"`
	// ResumeSaved: the job continues from the last rc save of that job, and not from its final results.
	ResumeSaved bool `cbor:"512,keyasint,omitempty"`
	// FromPaths narrow sources in From. A source without an element brings all its results.
	FromPaths []SourcePath `cbor:"513,keyasint,omitempty"`
	// Secrets are the sorted names of the variables in Env whose values no response contains, and that hosts
	// mask in stored output. The lease table deletes the values when the job, or its array, has ended.
	Secrets []string `cbor:"355,keyasint,omitempty"`
	// Serves is set for the job of a service. Only the lease table submits such jobs.
	Serves *Serves `cbor:"415,keyasint,omitempty"`
	// Merge: stdout and stderr are one pipe, which keeps their order, and the output is stored as stdout. A host
	// may ignore it, so readers must still expect both streams.
	Merge bool `cbor:"800,keyasint,omitempty"`
	// Setup are the commands for sh -e that build the environment in which the job runs, at most MaxSetupBytes;
	// "": none. It needs a Bundle. Rebuild: the host builds the environment even if it has one that fits.
	Setup   string `cbor:"830,keyasint,omitempty"`
	Rebuild bool   `cbor:"831,keyasint,omitempty"`
	// Mirror needs a Bundle, except in the hold of a failed job; nil: the job has the path and the clock of its host.
	Mirror *Mirror `cbor:"983,keyasint,omitempty"`
	// Screen requests a terminal for a job whose Stdio stays StdioLogs: its output is stored, and it does not
	// depend on a client. A host may ignore it, as it may Merge.
	Screen Screen `cbor:"984,keyasint,omitempty"`
	// Volumes are host directories that are mounted into the job's project. The job never starts
	// without them.
	Volumes Volumes `cbor:"1010,keyasint,omitempty"`
	// VolumeSubdir, if set, is mounted in place of the root of each output volume. The state machine
	// sets it for array members, and for jobs that resume one. See MemberSubdir.
	VolumeSubdir string `cbor:"1011,keyasint,omitempty"`
	// Umask is the submitter's. A host applies it only if the job runs in the submitter's own
	// account, and an older host ignores it.
	Umask Umask `cbor:"1460,keyasint,omitempty"`
	// PrivateGroup means that Umask was chosen for a primary group that has no other user. See
	// Umask.InAccount.
	PrivateGroup bool `cbor:"1612,keyasint,omitempty"`
	// VRAMBytes is the most GPU memory that the job needs on each device. With it, a job that takes
	// one device can get a part of a GPU. 0: the job takes whole GPUs.
	VRAMBytes int64 `cbor:"1490,keyasint,omitempty"`
}

// MaxNotify is the maximum number of names in JobSpec.Notify.
const MaxNotify = 10

// PinnedDevices returns the requested device IDs, sorted; nil if the job can run on others. Pinned
// contains them in this order, separated by commas.
func (s *JobSpec) PinnedDevices() []string {
	if s.Pinned == "" {
		return nil
	}
	return strings.Split(s.Pinned, ",")
}

// PerHost returns the number of devices on each host, at least 1.
func (s *JobSpec) PerHost() int { return int(max(s.Count, 1)) }

// Programs of rc that a client can start in a hold or job. The host replaces the first word by its own
// rcd, because clients do not know the path.
var (
	ForwardCommand = []string{"rcd", "forward"} // connects its client with ports; see agent/tunnel
	SSHCommand     = []string{"rcd", "sshd"}    // an SSH server
)

// OwnProgram reports whether the job runs one of these programs.
func (s *JobSpec) OwnProgram() bool {
	return s.Hold != 0 && (slices.Equal(s.Command, ForwardCommand) || slices.Equal(s.Command, SSHCommand))
}

// IsTransfer reports whether the job only carries data for its client: a copy of files, or the connections of
// rc ssh and rc forward. Lists for people omit such jobs.
func (s *JobSpec) IsTransfer() bool {
	return s.Kind == KindCopy || s.Hold != 0 && slices.Equal(s.Command, ForwardCommand)
}

// Outcome is how a job ended on its host.
type Outcome struct {
	JobRef
	End          EndKind `cbor:"5,keyasint"`
	ExitCode     *int32  `cbor:"6,keyasint"` // nil: unknown
	Reason       string  `cbor:"7,keyasint"`
	Origin       Origin  `cbor:"8,keyasint"`
	OutputLength uint64  `cbor:"9,keyasint"`
	OutputDigest []byte  `cbor:"10,keyasint"` // SHA-256 of the complete output, or empty
	OutputKnown  bool    `cbor:"11,keyasint"`
	OutputGap    bool    `cbor:"12,keyasint"` // a range of the output was dropped because it was too long
	// Signal is the number of the signal that ended the main process; 0: none, or unknown.
	Signal uint8 `cbor:"20,keyasint,omitempty"`
	// Background describes the processes that the job had left running when its main process exited,
	// and that were ended, such as "1 background process (sleep 301)"; "": none.
	Background string `cbor:"21,keyasint,omitempty"`
	// Faults are the problems of the job's devices, for example processes that could not be killed.
	Faults []Fault `cbor:"13,keyasint,omitempty"`
	// ProgramMissing: the job did not start because its host does not have the program.
	ProgramMissing bool `cbor:"15,keyasint,omitempty"`
	// CwdMissing: the job did not start because its host does not have the directory JobSpec.Cwd, or a mount.
	CwdMissing bool `cbor:"241,keyasint,omitempty"`
	// Refusal is set with EndStartFailed if the cause is the host's. Reason then describes the cause without
	// naming the host, Origin is OriginHost, and there are no Faults.
	Refusal Refusal `cbor:"240,keyasint,omitempty"`
	// InputRead: the job has read input of its client, so it cannot start again.
	InputRead bool `cbor:"17,keyasint,omitempty"`
	// GPU is how much the job has used its GPUs; nil: not measured. Jobs inside a hold have none.
	GPU *GPUUse `cbor:"16,keyasint,omitempty"`
	// Used is what the job has used of its GPUs and of the host's memory; nil: not measured.
	Used *Resources `cbor:"22,keyasint,omitempty"`
	// Directory is as in Job, because the start of a short job may not have been reported.
	Directory string `cbor:"40,keyasint,omitempty"`
	// UsedImage is as in Job, for the same reason.
	UsedImage *UsedImage `cbor:"163,keyasint,omitempty"`
	// Warned: the job had received its grace signal before it ended, so its exit code does not show whether
	// its work is complete.
	Warned bool `cbor:"183,keyasint,omitempty"`
	// Prepared is set with Directory if the program has started, from ProtocolResults on.
	Prepared *Prepared `cbor:"234,keyasint,omitempty"`
	// WasReady: the job of a service had become ready for requests.
	WasReady bool `cbor:"416,keyasint,omitempty"`
	// FetchFault is set with EndStartFailed and OriginHost if a host has not served files that the job needs.
	FetchFault *FetchFault `cbor:"516,keyasint,omitempty"`
	// Shutdown: an orderly shutdown of the host has ended the job.
	Shutdown bool `cbor:"560,keyasint,omitempty"`
	// UnreadyMS is how long the job of a service has failed its probes after it had become ready.
	UnreadyMS int64 `cbor:"670,keyasint,omitempty"`
	// SetupFailed is set with EndExited if the build of JobSpec.Setup has failed, so that the program has never
	// started. ExitCode is that of the build. Reason has only details, because Job.EndText names the set-up.
	SetupFailed bool `cbor:"832,keyasint,omitempty"`
	// DiskFull: the program failed while a disk that it writes to was full. Reason says which one.
	DiskFull bool `cbor:"1370,keyasint,omitempty"`
	// OutsideModel is set if the job has written a model beside its project.
	OutsideModel *OutsideModel `cbor:"1700,keyasint,omitempty"`
}

// Fault is a problem that removes a device from the pool until an operator has checked it, or until
// its Check passes. Two faults are the same if all fields but Cause are equal.
type Fault struct {
	Device       string `cbor:"1,keyasint,omitempty"` // its name on the host; "" in an outcome: each device of the job
	Detail       string `cbor:"2,keyasint"`           // for display, never parsed
	VerifyFailed bool   `cbor:"3,keyasint,omitempty"` // a check after a job found it
	Check        Check  `cbor:"9,keyasint,omitempty"` // that answers it
	// Cause is Detail without what differs between GPUs with the same fault, such as a UUID or a job.
	// Hosts set it for what the driver reports. It is stored from feature level 7 on.
	Cause string `cbor:"970,keyasint,omitempty"`
}

// Details returns the details of faults as one text, in which each is contained once.
func Details(faults []Fault) string {
	var all []string
	for _, f := range faults {
		if !slices.Contains(all, f.Detail) {
			all = append(all, f.Detail)
		}
	}
	return strings.Join(all, "; ")
}

// KV is one label.
type KV struct {
	Key   string `cbor:"1,keyasint"`
	Value string `cbor:"2,keyasint"`
}

// DeviceSpec is a device as its host declares it.
type DeviceSpec struct {
	Name        string `cbor:"1,keyasint"`
	MaxRuntimeS int64  `cbor:"2,keyasint"` // upper limit for jobs, 0: none
	Declared    []KV   `cbor:"3,keyasint"` // including those of the whole host; replaces the stored set
	Detected    []KV   `cbor:"4,keyasint"`
	// KeepDetected keeps the stored detected labels. Set it if the probe failed, which is not the
	// same as finding nothing.
	KeepDetected bool `cbor:"5,keyasint"`
	// Begun is the highest lease number that the host has started on this device.
	Begun uint64 `cbor:"6,keyasint"`
	// FormerParts are the parts of this GPU that started a lease before it was divided differently.
	// A restored lease table needs them to adopt the jobs that still run there.
	FormerParts []FormerPart `cbor:"1490,keyasint,omitempty"`
}

// FormerPart is a part of a GPU that its host no longer offers.
type FormerPart struct {
	Name  string `cbor:"1,keyasint"`
	Begun uint64 `cbor:"2,keyasint"` // as in DeviceSpec
}

// DeviceLabels is the complete set of labels of one device from one source.
type DeviceLabels struct {
	Name   string `cbor:"1,keyasint"` // of the device on its host
	Labels []KV   `cbor:"2,keyasint"` // sorted by key
}

// SheetText is one usage sheet.
type SheetText struct {
	Name string `cbor:"1,keyasint"` // device name on the host; "" for the sheet of the host
	Body string `cbor:"2,keyasint"` // empty: delete the sheet
}

// Proof is what a host knows about processes of earlier jobs.
type Proof struct {
	Isolated         bool   `cbor:"1,keyasint"` // the agent started alone in its PID namespace
	SurvivorsChecked bool   `cbor:"2,keyasint"`
	SurvivorsFound   bool   `cbor:"3,keyasint"` // outside the process trees of the jobs in the same report
	Detail           string `cbor:"4,keyasint"`
}
