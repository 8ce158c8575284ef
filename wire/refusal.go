package wire

// Refusal describes a local problem, such as a full disk, that kept a host from starting a job.
type Refusal struct {
	Host    string `json:"host"`
	Cause   string `json:"cause"` // no_room, no_account, engine, no_directory, no_response, unfetched_results, no_image or other
	Message string `json:"message"`
}

// Inability is a capability that a host currently lacks. The host gets no jobs that need the
// capability until the cause is fixed.
type Inability struct {
	Ability string `json:"ability"` // "files" (no disk space) or "containers" (the container engine is failing)
	Detail  string `json:"detail"`
	Remedy  string `json:"remedy,omitempty"`
}

// Jobs describes the jobs that the host cannot run, such as "jobs with files".
func (n Inability) Jobs() string {
	if n.Ability == "containers" {
		return "jobs with an image"
	}
	return "jobs with " + n.Ability
}

// Text returns the detail, followed by the remedy.
func (n Inability) Text() string {
	if n.Remedy == "" {
		return n.Detail
	}
	return n.Detail + "; " + n.Remedy
}

// ProblemHostUnable is the problem code for a host that currently cannot run some jobs, because it
// lacks disk space or its container engine is failing.
const ProblemHostUnable = "host_unable"

// ProblemUserPaused is the problem code for hosts that take no new jobs with files from a user (the
// Subject), whose unfetched results fill their disks.
const ProblemUserPaused = "user_paused"

// Codes of problems that block a host only for jobs that need a particular directory.
const (
	ProblemMountUnresponsive = "mount_unresponsive" // a file system hangs or fails
	ProblemMountMissing      = "mount_missing"      // a file system is not mounted
	ProblemVolumeUnusable    = "volume_unusable"    // the host cannot use a volume that another host can
)

// Reason codes for a job that stays queued even though a matching host is in service.
const (
	WaitRefused     = "refused"      // a local problem kept the host from starting the job
	WaitHostUnable  = "host_unable"  // the host lacks disk space or a working container engine
	WaitHostAvoided = "host_avoided" // other jobs of the array lacked their program, directory, image or account there
	WaitUserPaused  = "user_paused"  // the submitter's unfetched results fill the host's disk
)
