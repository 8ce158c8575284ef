package wire

// Refusal is why a host could not start a job.
type Refusal struct {
	Host    string `json:"host"`
	Cause   string `json:"cause"` // no_room, no_account, engine, no_directory, no_response or other
	Message string `json:"message"`
}

// Inability is something that a host cannot do at present. It gets no jobs that need it, until the cause is gone.
type Inability struct {
	Ability string `json:"ability"` // "files": it has no room for them; "containers": its engine fails
	Detail  string `json:"detail"`
	Remedy  string `json:"remedy,omitempty"`
}

// Jobs returns the jobs that the host does not get, such as "jobs with files".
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

// ProblemHostUnable is the code of the problem that a host has an Inability.
const ProblemHostUnable = "host_unable"

// The codes of the problems that keep only the jobs that need a certain directory from a host.
const (
	ProblemMountUnresponsive = "mount_unresponsive" // a file system hangs or fails
	ProblemMountMissing      = "mount_missing"      // a file system is not mounted
	ProblemVolumeUnusable    = "volume_unusable"    // the host cannot use a volume that another host can
)

// The codes of the reasons for which a job waits although a matching host is in the pool.
const (
	WaitRefused     = "refused"      // the host has refused the job
	WaitHostUnable  = "host_unable"  // the host has an Inability
	WaitHostAvoided = "host_avoided" // other jobs of the array have not found their program, directory or account there
)
